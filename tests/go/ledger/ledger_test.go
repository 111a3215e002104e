package main

import (
	"os/exec"
	"testing"

	"squall.example/services/squalltest"
)

func TestCompactionThatForgetsTokensDepositsTwice(t *testing.T) {
	squalltest.Build(t, "bin/ledger")
	squalltest.Fails(t, "linearizable", "", "ledger.toml", "--seeds", "3")
	squalltest.Holds(t, "ledger.toml", "--seeds", "3",
		"--set", "config.programs.server.environment.FORGETS_TOKENS=false")
}

func TestGeneratedClientPasses(t *testing.T) {
	dir := t.TempDir() + "/store"
	command := exec.Command("squall", "new", "--client", "go", dir)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, output)
	}
	t.Chdir(dir)
	squalltest.Build(t, "client")
	squalltest.Holds(t, "scenario.toml", "--seed", "1")
}
