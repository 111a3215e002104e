package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"squall.example/bugs/harness"
)

// lease is a granted lease with one attached key, which no other operation deletes.
type lease struct {
	id  clientv3.LeaseID
	key string
	ttl time.Duration
	// renewed is when the last successful grant or renewal was sent.
	renewed time.Time
}

// holdLease grants a lease and renews it for a while. Then it revokes it or lets it expire.
func (w *workload) holdLease(ctx context.Context) {
	held, err := w.grant(harness.Pick(w.members))
	if err != nil {
		return
	}
	for range harness.LogUniform(4, 128) {
		if !harness.Sleep(ctx, held.ttl/8) {
			return
		}
		m := harness.Pick(w.members)
		err := w.renew(m, held)
		if errors.Is(err, rpctypes.ErrLeaseNotFound) && w.hasExpired(m, held) {
			return
		}
	}
	if rand.IntN(2) == 0 {
		w.revoke(harness.Pick(w.members), held)
	}
}

func (w *workload) grant(m member) (*lease, error) {
	ctx, cancel := w.deadline()
	defer cancel()
	sent := time.Now()
	response, err := m.Grant(ctx, harness.LogUniform[int64](1, 4))
	if err != nil {
		return nil, err
	}
	key := prefix + "lease" + uniqueValue()
	_, err = w.putKey(m, key, clientv3.WithLease(response.ID))
	return &lease{response.ID, key, time.Duration(response.TTL) * time.Second, sent}, err
}

func (w *workload) renew(m member, held *lease) error {
	// A holder has to try another member well before its lease ends.
	ctx, cancel := context.WithTimeout(context.Background(), held.ttl/4)
	defer cancel()
	sent := time.Now()
	_, err := m.KeepAliveOnce(ctx, held.id)
	if err == nil {
		held.renewed = sent
		assert.Reachable("renewed a lease", nil)
	}
	return err
}

// hasExpired reads the lease's key. A failed renewal alone does not prove that the lease is gone.
func (w *workload) hasExpired(m member, held *lease) bool {
	result, err := w.readLinearizable(m)
	if err != nil || result.has(held.key) {
		return false
	}
	age := time.Since(held.renewed)
	assert.Always(age >= held.ttl, "a lease lasts for its time to live after a renewal",
		harness.Details{"ttl": held.ttl.String(), "gone_after": age.String()})
	return true
}

func (w *workload) revoke(m member, held *lease) {
	ctx, cancel := w.deadline()
	defer cancel()
	if _, err := m.Revoke(ctx, held.id); err != nil {
		return
	}
	result, err := w.readLinearizable(m)
	assert.Always(err != nil || !result.has(held.key), "revoking a lease deletes its keys",
		harness.Details{"key": held.key})
}
