// The client has one function for each operation of scenario.toml.
package main

import (
	"encoding/json"
	"fmt"
	"net"
	"time"
)

func send(words ...any) (any, error) {
	conn, err := net.DialTimeout("tcp", "server1:7000", time.Second)
	if err != nil {
		return nil, Failed(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return nil, Failed(err)
	}
	if _, err := fmt.Fprintln(conn, words...); err != nil {
		return nil, err
	}
	var result *int64
	err = json.NewDecoder(conn).Decode(&result)
	return result, err
}

func get(args Args) (any, error) {
	return send("get", Arg[string](args, "key"))
}

func put(args Args) (any, error) {
	return send("put", Arg[string](args, "key"), Arg[int64](args, "value"))
}

func compact(args Args) (any, error) {
	return send("compact", Arg[int64](args, "revision"))
}

func main() {
	Serve(map[string]Operation{"get": get, "put": put, "compact": compact})
}
