// Booking sells one seat to concurrent customers, with or without a race. See booking.toml.
package main

import (
	"log"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const rounds, customers = 50, 3

type flight struct {
	journal *os.File
	mutex   sync.Mutex
	seats   atomic.Int32
	visits  int
}

// book checks and then acts. The race detector cannot see that, as each access is atomic.
func (f *flight) book() {
	if f.seats.Load() > 0 {
		if _, err := f.journal.WriteString("booked\n"); err != nil {
			log.Fatal(err)
		}
		f.seats.Add(-1)
	}
}

// bookInMemory has the same race, without a syscall between the two steps.
func (f *flight) bookInMemory() {
	if f.seats.Load() > 0 {
		f.takeSeat()
	}
}

//go:noinline
func (f *flight) takeSeat() {
	f.seats.Add(-1)
}

func (f *flight) bookInMemoryLocked() {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.bookInMemory()
}

// visit has a data race, which does no visible harm.
func (f *flight) visit() {
	f.visits++
}

func (f *flight) visitAndBookLocked() {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.visit()
	f.book()
}

func main() {
	journal, err := os.Create("journal")
	if err != nil {
		log.Fatal(err)
	}
	f := &flight{journal: journal}
	modes := map[string]func(){"book": f.book, "visit": f.visit, "locked": f.visitAndBookLocked}
	modes["memory"], modes["memory-locked"] = f.bookInMemory, f.bookInMemoryLocked
	for round := range rounds {
		f.seats.Store(1)
		var group sync.WaitGroup
		for range customers {
			group.Go(modes[os.Getenv("MODE")])
		}
		// The collector stops all threads, and spins while it waits for them.
		if round%10 == 9 {
			runtime.GC()
		}
		group.Wait()
		if f.seats.Load() < 0 {
			log.Fatal("overbooked")
		}
	}
	log.Print("done")
	if os.Getenv("EXIT") == "" {
		time.Sleep(time.Hour)
	}
}
