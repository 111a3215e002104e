package sample

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestPanics(t *testing.T) {
	t.Run("inner", func(t *testing.T) { panic("planted") })
	t.Run("harmless", func(t *testing.T) {})
}

func TestBook(t *testing.T) {
	var seats atomic.Int32
	var group sync.WaitGroup
	seats.Store(1)
	group.Go(func() { Book(&seats) })
	group.Go(func() { Book(&seats) })
	group.Wait()
	if seats.Load() < 0 {
		t.Error("overbooked")
	}
}

func TestHangs(t *testing.T) {
	var mutex sync.Mutex
	mutex.Lock()
	mutex.Lock()
}

var garbage []byte

func TestAllocates(t *testing.T) {
	var done atomic.Bool
	time.AfterFunc(20*time.Millisecond, func() { done.Store(true) })
	for count := 0; !done.Load(); count++ {
		garbage = make([]byte, 1<<20)
		if count > 100 {
			t.Fatal("allocating takes no time")
		}
	}
}

func TestPolls(t *testing.T) {
	done := make(chan bool)
	time.AfterFunc(time.Millisecond, func() { close(done) })
	for {
		select {
		case <-done:
			return
		default:
		}
	}
}
