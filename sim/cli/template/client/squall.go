// This file connects functions to squall's line protocol. It needs no changes.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
)

// Args holds the arguments of an operation by name.
type Args map[string]json.RawMessage

// Operation returns a result that can be encoded as JSON. After an error, the outcome is unknown,
// unless the error comes from Failed. A panic fails the run.
type Operation func(Args) (any, error)

// Arg returns an argument, as in Arg[string](args, "key").
func Arg[T any](args Args, name string) T {
	var value T
	if err := json.Unmarshal(args[name], &value); err != nil {
		log.Fatalf("operation %s has no argument %q of type %T", args["op"], name, value)
	}
	return value
}

type failure struct{ error }

// Failed marks the error of an operation that had no effect and never will.
func Failed(err error) error { return failure{err} }

// Serve calls the function of each operation in a goroutine of its own.
func Serve(operations map[string]Operation) {
	fmt.Println("client is ready")
	input := json.NewDecoder(os.Stdin)
	for {
		var args Args
		if err := input.Decode(&args); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		operation, found := operations[Arg[string](args, "op")]
		if !found {
			log.Fatalf("the client has no function for the operation %s", args["op"])
		}
		go respond(operation, args)
	}
}

func respond(operation Operation, args Args) {
	status := "ok"
	result, err := operation(args)
	if errors.As(err, &failure{}) {
		status, result = "fail", err.Error()
	} else if err != nil {
		status, result = "unknown", err.Error()
	}
	// Encode makes one write, and a File serializes its writes.
	response := map[string]any{"id": args["id"], status: result}
	if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
		log.Fatal(err)
	}
}
