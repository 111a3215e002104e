// Package flaky tests `squall exec` as the -exec program of `go test`.
package flaky

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// expect runs a command, and returns the submatches of the last pattern in its output.
func expect(t *testing.T, command *exec.Cmd, code int, patterns ...string) (match []string) {
	t.Helper()
	output, _ := command.CombinedOutput()
	for _, pattern := range patterns {
		match = regexp.MustCompile(pattern).FindStringSubmatch(string(output))
		if match == nil || command.ProcessState.ExitCode() != code {
			t.Fatalf("%v: %v, want %d and %q\n%s", command, command.ProcessState, code, pattern, output)
		}
	}
	return match
}

func goTest(t *testing.T, options string, flags ...string) *exec.Cmd {
	runner := "-exec=squall exec --timeout=2s --out=" + t.TempDir() + " " + options
	return exec.Command("go", append([]string{"test", "./testdata/sample", runner}, flags...)...)
}

func TestFailureReplaysAfterTheBuildDirectoryIsGone(t *testing.T) {
	found := goTest(t, "--seeds=30", "-run=Book")
	repro := expect(t, found, 1, `TestBook failed in \d+ of 30 runs`, `replay: squall run (.*)`)[1]
	expect(t, exec.Command("squall", "run", repro), 1, "overbooked")
}

func TestEachTestRunsDespiteAPanicAndAHang(t *testing.T) {
	expect(t, goTest(t, "--no-stalls", "-json"), 1, `"Action":"fail".*"Test":"TestPanics/inner"`,
		"TestPanics/inner failed in 1 of 1", `goroutine \d+ waits in .*TestHangs at seats_test.go:30`,
		"5 runs of 5 tests, 2 failures")
}

func TestSubtestPatternAndCoverageProfileAreKept(t *testing.T) {
	profile := filepath.Join(t.TempDir(), "cover.out")
	flags := []string{"-run=(Book|Panics)/harmless", "-coverprofile=" + profile}
	expect(t, goTest(t, "--no-stalls --seeds=2", flags...), 0, "coverage: 100.0%")
	if text, _ := os.ReadFile(profile); !regexp.MustCompile(`seats.go:.* 1 1`).Match(text) {
		t.Errorf("the profile is %q", text)
	}
}
