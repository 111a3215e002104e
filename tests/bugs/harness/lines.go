package harness

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
)

// Request is an operation of squall's line protocol.
type Request struct {
	ID       int64  `json:"id"`
	Op       string `json:"op"`
	Key      string `json:"key,omitempty"`
	Value    int64  `json:"value,omitempty"`
	Expected *int64 `json:"expected,omitempty"`
	Offset   int64  `json:"offset,omitempty"`
}

// NoEffect marks the error of an operation that has not taken effect and never will.
type NoEffect struct{ Cause error }

func (e NoEffect) Error() string { return e.Cause.Error() }
func (e NoEffect) Unwrap() error { return e.Cause }

// ServeLines answers the requests on standard input concurrently, until the input ends.
func ServeLines(handle func(Request) (any, error)) {
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		var request Request
		Check(json.Unmarshal(input.Bytes(), &request))
		go func() {
			outcome := "ok"
			result, err := handle(request)
			if errors.As(err, &NoEffect{}) {
				outcome, result = "fail", err.Error()
			} else if err != nil {
				outcome, result = "unknown", err.Error()
			}
			line := Must(json.Marshal(map[string]any{"id": request.ID, outcome: result}))
			// A File serializes its writes, so responses do not interleave.
			Must(os.Stdout.Write(append(line, '\n')))
		}()
	}
	Check(input.Err())
}
