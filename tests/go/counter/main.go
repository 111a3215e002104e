// Counter is a counter that is replicated with hashicorp/raft, and the commands that test it.
package main

import (
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: counter serve|count|check HOST...")
	}
	hosts := os.Args[2:]
	switch os.Args[1] {
	case "serve":
		log.Fatal(serve(os.Getenv("NAME"), hosts))
	case "count":
		count(hosts)
	case "check":
		check(hosts)
	default:
		log.Fatalf("unknown command %q", os.Args[1])
	}
}
