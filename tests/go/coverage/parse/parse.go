// Package parse gives the program a second instrumented package.
package parse

import (
	"errors"
	"strconv"
)

// Port parses a port number.
func Port(text string) (int, error) {
	port, err := strconv.Atoi(text)
	if err != nil {
		return 0, err
	}
	if port > 65535 {
		return 0, errors.New("out of range")
	}
	return port, nil
}

// Format is never called.
func Format(port int) string {
	return strconv.Itoa(port)
}
