package main

import (
	"strings"
	"testing"

	"squall.example/services/squalltest"
)

// The search for the five bugs takes minutes, and is in `.ci/long shop`. This test needs no
// nats-server: the outbox keeps the orders while the broker is away.
func TestAllOperationsSucceedWithoutTheBroker(t *testing.T) {
	squalltest.Build(t, "bin/shop")
	output := squalltest.Holds(t, "shop.toml", "--api", "openapi.yaml", "--seed", "1",
		`--set=config.needs.nats={ debian = "coreutils", has = "sleep" }`,
		`--set=config.programs.nats={ command = ["sleep", "1d"] }`,
		"--set=chaos={}", "--set=cluster.clients=1", "--set=scenario.duration=2s", "--set=scenario.calm=1s")
	if !strings.Contains(output, "5 of 5 operations succeed") {
		t.Errorf("some operations fail:\n%s", output)
	}
}
