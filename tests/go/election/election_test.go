package main

import (
	"testing"

	"squall.example/services/squalltest"
)

func TestStoredAddressesPreventElections(t *testing.T) {
	squalltest.Build(t, "bin/election")
	squalltest.Fails(t, "runs", "node ended with status 1: no leader",
		"election.toml", "--seeds", "3", "--set=config.programs.node.environment.RESOLVE=no")
	squalltest.Holds(t, "election.toml", "--seeds", "3")
}
