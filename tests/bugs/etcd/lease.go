package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"squall.example/bugs/harness"
)

// leaseKey returns the key that lives as long as a lease. No other operation deletes it.
func leaseKey(id clientv3.LeaseID) string { return fmt.Sprintf("%slease/%x", prefix, id) }

func (c call) lease() clientv3.LeaseID { return clientv3.LeaseID(c.number("lease")) }

func (c call) grant() (any, error) {
	sent := time.Now()
	response, err := c.Grant(c.ctx, c.number("ttl"))
	if err != nil {
		return nil, err
	}
	_, err = c.putKey(leaseKey(response.ID), repeatable, clientv3.WithLease(response.ID))
	if err == nil {
		go c.hold(response.ID, time.Duration(response.TTL)*time.Second, sent)
	}
	return response.ID, err
}

// hold renews a lease through each member in turn, and then lets it expire.
func (c call) hold(id clientv3.LeaseID, ttl time.Duration, renewed time.Time) {
	for i := range c.number("renewals") {
		if time.Sleep(ttl / 8); c.load.Err() != nil {
			return
		}
		// A holder has to try another member well before its lease ends.
		renewal, sent := c.newCall(int(i), ttl/4), time.Now()
		_, err := renewal.KeepAliveOnce(renewal.ctx, id)
		if err == nil {
			renewed = sent
		} else if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			// A failed renewal alone does not prove that the lease is gone.
			if result, err := renewal.readAll("none"); err != nil || result.has(leaseKey(id)) {
				continue
			}
			_, isRevoked := c.revoked.Load(id)
			age := time.Since(renewed)
			assert.Always(isRevoked || age >= ttl, "a lease lasts for its time to live after a renewal",
				harness.Details{"ttl": ttl.String(), "gone_after": age.String()})
			return
		}
	}
}

func (c call) attach() (any, error) {
	key, lease := c.key()+"/leased", clientv3.WithLease(c.lease())
	if c.flag("ignore_value") {
		return done(c.Put(c.ctx, key, "", lease, clientv3.WithIgnoreValue()))
	}
	return c.putKey(key, repeatable, lease)
}

func (c call) timeToLive() (any, error) {
	return done(c.TimeToLive(c.ctx, c.lease(), clientv3.WithAttachedKeys()))
}

func (c call) revoke() (any, error) {
	c.revoked.Store(c.lease(), true)
	if _, err := c.Revoke(c.ctx, c.lease()); err != nil {
		return nil, err
	}
	result, err := c.readAll("none")
	assert.Always(err != nil || !result.has(leaseKey(c.lease())), "revoking a lease deletes its keys",
		harness.Details{"key": leaseKey(c.lease())})
	return nil, nil
}

// campaign wins an election and resigns. A lock makes the same requests.
func (c call) campaign() (any, error) {
	session, err := concurrency.NewSession(c.Client, concurrency.WithLease(c.lease()))
	if err != nil {
		return nil, err
	}
	defer session.Orphan()
	election := concurrency.NewElection(session, prefix+"election")
	if err := election.Campaign(c.ctx, repeatable); err != nil {
		return nil, err
	}
	return nil, election.Resign(c.ctx)
}
