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

// inModule returns a function that runs a command in a new module, after writing its test file.
func inModule(t *testing.T) func(tests string, words ...string) *exec.Cmd {
	directory, cache := t.TempDir(), t.TempDir()
	return func(tests string, words ...string) *exec.Cmd {
		files := map[string]string{
			"go.mod":     "module it\ngo 1.26\n",
			"it_test.go": "package it\nimport \"testing\"\nvar n int\n" + tests,
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(directory, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if words[0] == "go" {
			words = append(words, "-vet=off", "-exec=squall exec --seeds=2 --out="+cache)
		}
		command := exec.Command(words[0], words[1:]...)
		command.Dir = directory
		return command
	}
}

func TestBuildWithoutTheFailedCheckIsNotFixed(t *testing.T) {
	const racy = "func TestOld(t *testing.T) { c := make(chan int); go func() { n++; close(c) }(); n++; <-c }"
	run := inModule(t)
	repro := expect(t, run(racy, "go", "test", "-race"), 1, `replay: squall run (.*)`)[1]
	verify := []string{"squall", "verify", "--for=1ns", repro}
	expect(t, run(racy, "go", "test"), 0, "ok")
	expect(t, run(racy, verify...), 4, "lacks Go's race detector in it.test")
	for tests, message := range map[string]string{
		"func TestNew(t *testing.T) {}":           "no longer exists",
		"func TestOld(t *testing.T) { t.Skip() }": "is skipped",
		"func TestOld(t *testing.T) {}":           "time ran out",
	} {
		expect(t, run(tests, "go", "test", "-race"), 0, "ok")
		expect(t, run(tests, verify...), 4, message)
	}
}

func TestSkippedSubtestIsNotFixed(t *testing.T) {
	const head = `func TestIt(t *testing.T) { t.Run("sub", func(t *testing.T) { `
	run := inModule(t)
	repro := expect(t, run(head+"t.Fail() }) }", "go", "test"), 1, `replay: squall run (.*)`)[1]
	for body, message := range map[string]string{"t.Skip()": "TestIt/sub is skipped", "": "time ran out"} {
		expect(t, run(head+body+" }) }", "go", "test"), 0, "ok")
		expect(t, run("", "squall", "verify", "--for=1ns", repro), 4, message)
	}
}

func TestJSONHasAResultForEachTest(t *testing.T) {
	const tests = `func TestFirst(t *testing.T) { n = 1 }
		func TestSecond(t *testing.T) { _ = 1 / n }
		func TestThird(t *testing.T) { _ = 1 / n }`
	expect(t, inModule(t)(tests, "go", "test", "-json"), 1, `"pass".*"Test":"TestFirst"`,
		`"fail".*"Test":"TestSecond"`, `"fail".*"Test":"TestThird"`, `"fail","Package":"it","Elapsed"`,
		"pass --together")
}

func TestRaceBetweenParallelTestsIsFound(t *testing.T) {
	const tests = `var busy = make(chan int, 1)
		func use(t *testing.T) { t.Parallel(); select { case busy <- 1: default: t.Fail() } }
		func TestA(t *testing.T) { use(t) }
		func TestB(t *testing.T) { use(t) }`
	command := inModule(t)(tests, "go", "test")
	command.Args[len(command.Args)-1] = "-exec=squall exec --seeds=5 --out=" + t.TempDir()
	expect(t, command, 1, `failed in \d of 2 runs`, "5 runs of each test, and 2 of it.test as a whole")
}

func TestSkippedAndUnmatchedTestsAreReported(t *testing.T) {
	const tests = `func TestA(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Skip() }) }
		func TestB(t *testing.T) {}`
	run := inModule(t)
	expect(t, run(tests, "go", "test"), 0, "it.test skipped 1 test")
	expect(t, run(tests, "go", "test", "-run=A"), 0, "every test of it.test was skipped")
	expect(t, run(tests, "go", "test", "-run=Typo"), 0, "no test of it.test ran")
}

func TestSlowTestStarvesNoOtherBeforeGosDeadline(t *testing.T) {
	if os.Getenv("SQUALL_LONG") == "" {
		t.Skip("takes half a minute; see `.ci/long verdicts`")
	}
	const tests = `func TestSlow(t *testing.T) { for { n++ } }
		func TestFails(t *testing.T) { t.Fail() }`
	command := inModule(t)(tests, "go", "test", "-timeout=2s")
	command.Args[len(command.Args)-1] += " --jobs=1 --handler-timeout=1h"
	expect(t, command, 1, "TestFails failed in 2 of 2", "in time for TestSlow", "Go's deadline")
	command = inModule(t)(tests+"\nfunc TestFast(t *testing.T) {}", "go", "test", "-run=Slow|Fast")
	command.Args[len(command.Args)-1] += " --for=5s"
	expect(t, command, 1, "TestSlow 0, TestFast 2", "exit status 4")
}
