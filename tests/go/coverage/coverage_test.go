package main

import (
	"os/exec"
	"strings"
	"testing"

	"squall.example/services/squalltest"
)

func run(t *testing.T, name string, arguments ...string) string {
	t.Helper()
	output, err := exec.Command(name, arguments...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, arguments, err, output)
	}
	return string(output)
}

func TestProfileEqualsThatOfNativeRun(t *testing.T) {
	out := t.TempDir()
	t.Setenv("GOCOVERDIR", out)
	squalltest.Build(t, "bin/coverage", "-cover", "-ldflags=-s")
	run(t, "bin/coverage", "0s")
	run(t, "go", "tool", "covdata", "textfmt", "-i", out, "-o", out+"/native")
	summary := run(t, "squall", "sweep", "coverage.toml", "--seeds", "1", "--out", out)

	want := strings.Replace(run(t, "sort", out+"/native"), "mode: set", "mode: count", 1)
	if got := run(t, "sort", out+"/code-coverage.out"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for _, line := range []string{
		"never reached: 2 of 3 error paths",
		" main.go:17: if err != nil {",
		" parse/parse.go:15: if port > 65535 {",
		"never entered: 1 function",
		" parse/parse.go:22: func Format(port int) string",
	} {
		if !strings.Contains(summary, line) {
			t.Errorf("no %q in\n%s", line, summary)
		}
	}
}
