package main

import (
	"testing"

	"squall.example/services/squalltest"
)

func set(key, value string) string {
	return "--set=config.programs.node." + key + "=" + value
}

func TestCheckThenActRaceIsFoundReproducibly(t *testing.T) {
	squalltest.Build(t, "bin/booking")
	const cause = "node ended with status 1: overbooked"
	arguments := []string{"booking.toml", "--seeds", "20", set("environment.MODE", "book")}
	first := squalltest.Fails(t, "runs", cause, arguments...)
	if second := squalltest.Fails(t, "runs", cause, arguments...); first != second {
		t.Errorf("the digests differ: %s and %s", first, second)
	}
	squalltest.Holds(t, "booking.toml", "--seeds", "20")
}

func TestPreemptionPointExposesARaceWithoutASyscall(t *testing.T) {
	squalltest.Build(t, "bin/booking", "-ldflags=-s -w")
	point := set("limits.preempt_at", `["main.(*flight).takeSeat"]`)
	racy := []string{"booking.toml", "--seeds", "10", set("environment.MODE", "memory")}
	squalltest.Holds(t, racy...)
	squalltest.Fails(t, "runs", "node ended with status 1: overbooked", append(racy, point)...)
	squalltest.Holds(t, "booking.toml", "--seeds", "10", set("environment.MODE", "memory-locked"), point)
}

func TestRaceDetectorReportFailsTheRun(t *testing.T) {
	squalltest.Build(t, "bin/booking", "-race")
	const cause = "data race in main.(*flight).visit"
	racy := []string{"booking.toml", "--seed", "1", set("environment.MODE", "visit")}
	squalltest.Fails(t, "logs", cause, racy...)
	squalltest.Fails(t, "logs", cause, append(racy, set("limits", "{}"))...)
	squalltest.Fails(t, "logs", cause, append(racy, set("restart", "on-failure"),
		set("environment.EXIT", "yes"), set("environment.GORACE", "exitcode=0"))...)
	squalltest.Holds(t, "booking.toml", "--seeds", "3")
}
