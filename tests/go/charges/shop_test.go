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

func TestDescriptionsFindOrdersThatRedisHasNotSynced(t *testing.T) {
	squalltest.Build(t, "bin/shop")
	args := []string{"shop.toml", "--seeds", "1", "--api", "nginx=openapi.yaml", "--api", "payments.proto",
		"--set", "config.programs.orders.environment.RETRY_BUG=false",
		"--set", "config.drivers=[]", "--set", "checks={}"}
	squalltest.Holds(t, args...)
	squalltest.Fails(t, "workload", "placeOrder", append(args, "--set",
		`config.programs.redis.command=["redis-server", "--protected-mode", "no"]`)...)
}

func TestGrpcCallsWithNewKeysChargeTwice(t *testing.T) {
	squalltest.Build(t, "bin/shop")
	squalltest.Violates(t, "no customer is charged twice", "shop.toml", "--seeds", "1",
		"--api", "payments.proto", "--set", "config.drivers=[]", "--set", "workload.operations=4",
		"--set", `config.operations.Charge.body='{"order": "a", "key": "{key}"}'`,
		"--set", "config.operations.Charge.args.key=unique")
}
