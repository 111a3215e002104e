package main

import (
	"testing"

	"squall.example/services/squalltest"
)

func TestDroppedConnectionIsReusedWithoutPings(t *testing.T) {
	squalltest.Build(t, "bin/poller")
	squalltest.Fails(t, "runs", "poller ended with status 1: the server stays unreachable",
		"poller.toml", "--seeds", "5", "--set=config.programs.poller.environment.PING=no")
	squalltest.Holds(t, "poller.toml", "--seeds", "5")
}
