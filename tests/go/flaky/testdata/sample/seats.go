// Package sample has the flaky tests of the guide's page on `squall exec`.
package sample

import "sync/atomic"

// Book takes a seat if one is left. Another goroutine can take it between the two steps.
func Book(seats *atomic.Int32) {
	if seats.Load() > 0 {
		seats.Add(-1)
	}
}
