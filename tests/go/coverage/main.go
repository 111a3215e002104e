// Coverage reaches some of its error handling, and then sleeps for the time in its argument.
package main

import (
	"fmt"
	"os"
	"time"

	"squall.example/services/coverage/parse"
)

func main() {
	for _, text := range []string{"80", "http"} {
		fmt.Println(parse.Port(text))
	}
	duration, err := time.ParseDuration(os.Args[1])
	if err != nil {
		fmt.Println(err)
	}
	time.Sleep(duration)
}
