package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"squall.example/bugs/harness"
)

// operations is the part of Raft's API that squall's clients do not call.
func operations() []harness.Operation[*server] {
	largestBatch := harness.LogUniform(1, 128)
	return []harness.Operation[*server]{
		{Name: "batch", Weight: 8, Essential: true, Run: func(s *server) error {
			return s.writeBatch(harness.LogUniform(1, largestBatch))
		}},
		{Name: "barrier", Weight: 1, Run: func(s *server) error {
			return s.raft.Barrier(time.Second).Error()
		}},
		{Name: "verify leader", Weight: 1, Run: func(s *server) error {
			return s.raft.VerifyLeader().Error()
		}},
		{Name: "snapshot", Weight: 1, Run: func(s *server) error {
			return s.raft.Snapshot().Error()
		}},
		{Name: "transfer", Weight: 1, Run: func(s *server) error {
			return s.raft.LeadershipTransfer().Error()
		}},
		{Name: "transfer to server", Weight: 1, Run: func(s *server) error {
			return s.transferTo(harness.Pick(servers))
		}},
	}
}

// operate starts concurrent callers, which run until the context ends.
func (s *server) operate(ctx context.Context) {
	mix := harness.NewMix(operations())
	callers := harness.LogUniform(1, 8)
	pause := time.Duration(callers) * harness.Duration("PACE")
	for range callers {
		go func() {
			for harness.Sleep(ctx, pause) {
				mix.Run(s)
			}
		}()
	}
}

// writeBatch submits all writes before it waits. Their key is not one of squall's.
func (s *server) writeBatch(count int) error {
	var last raft.Future
	for range count {
		last = s.submit(harness.Request{Op: "write", Key: "batch", Value: rand.Int64()})
	}
	return last.Error()
}

func (s *server) transferTo(name string) error {
	return s.raft.LeadershipTransferToServer(raft.ServerID(name), raftAddress(name)).Error()
}
