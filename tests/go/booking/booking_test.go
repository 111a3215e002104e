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
