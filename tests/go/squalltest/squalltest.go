// Package squalltest runs scenarios from go test, with the squall command on the PATH.
package squalltest

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"testing"
)

// Build compiles the package under test to the path that its scenario names.
func Build(t *testing.T, path string, flags ...string) {
	t.Helper()
	arguments := append([]string{"build", "-o", path}, flags...)
	if output, err := exec.Command("go", arguments...).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, output)
	}
}

// Holds fails the test unless `squall run` with these arguments passes. It returns the output.
func Holds(t *testing.T, arguments ...string) string {
	t.Helper()
	command := exec.Command("squall", append([]string{"run"}, arguments...)...)
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", command, err, output)
	}
	return string(output)
}

// Violates fails the test unless a run violates the assertion with this id.
func Violates(t *testing.T, assertion string, arguments ...string) {
	t.Helper()
	Fails(t, "assertions", assertion, arguments...)
}

// Fails fails the test unless a run violates the property with this cause. It returns the digest
// of the first such run.
func Fails(t *testing.T, property, cause string, arguments ...string) string {
	t.Helper()
	command := exec.Command("squall", append([]string{"run", "--json"}, arguments...)...)
	var stderr bytes.Buffer
	command.Stderr = &stderr
	output, err := command.Output()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		t.Fatalf("%v: got %v, want exit status 1\n%s%s", command, err, &stderr, output)
	}
	for line := range bytes.Lines(output) {
		var run struct {
			Digest    string
			Violation struct{ Property, Cause string }
		}
		if err := json.Unmarshal(line, &run); err != nil {
			t.Fatalf("%v: %v\n%s", command, err, line)
		}
		if run.Violation.Property == property && run.Violation.Cause == cause {
			return run.Digest
		}
	}
	t.Fatalf("%v: no run violated %s with %q\n%s", command, property, cause, output)
	return ""
}
