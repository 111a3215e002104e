package main

import (
	"testing"

	"squall.example/services/squalltest"
)

func TestNewKeyForEachRetryChargesTwice(t *testing.T) {
	squalltest.Build(t, "bin/shop")
	squalltest.Violates(t, "no customer is charged twice", "shop.toml", "--seeds", "2")
}

func TestOneKeyForEachOrderChargesOnce(t *testing.T) {
	squalltest.Build(t, "bin/shop")
	squalltest.Holds(t, "shop.toml", "--seeds", "2",
		"--set", "config.programs.orders.environment.RETRY_BUG=false")
}
