package main

import (
	"testing"

	"squall.example/services/squalltest"
)

func TestLeaderChangeLosesNoIncrement(t *testing.T) {
	squalltest.Build(t, "bin/counter")
	squalltest.Holds(t, "counter.toml", "--seeds", "2")
}
