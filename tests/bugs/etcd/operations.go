package main

import (
	"fmt"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"squall.example/bugs/harness"
)

const keyPrefix = prefix + "key/"

func (c call) key() string { return keyPrefix + c.text("key") }

func (c call) recentRevision() int64 { return max(1, c.before-c.number("age")) }

// options returns the options that the named arguments select.
func (c call) options(arguments ...string) (selected []clientv3.OpOption) {
	all := map[string]clientv3.OpOption{
		"none":            func(*clientv3.Op) {},
		"prefix":          clientv3.WithPrefix(),
		"range":           clientv3.WithRange(clientv3.GetPrefixRangeEnd(keyPrefix)),
		"from_key":        clientv3.WithFromKey(),
		"serializable":    clientv3.WithSerializable(),
		"revision":        func(op *clientv3.Op) { clientv3.WithRev(c.recentRevision())(op) },
		"min_mod":         func(op *clientv3.Op) { clientv3.WithMinModRev(c.recentRevision())(op) },
		"max_create":      func(op *clientv3.Op) { clientv3.WithMaxCreateRev(c.recentRevision())(op) },
		"limit":           clientv3.WithLimit(2),
		"sort":            clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend),
		"keys_only":       clientv3.WithKeysOnly(),
		"count_only":      clientv3.WithCountOnly(),
		"prev_kv":         clientv3.WithPrevKV(),
		"ignore_lease":    clientv3.WithIgnoreLease(),
		"progress_notify": clientv3.WithProgressNotify(),
		"fragment":        clientv3.WithFragment(),
		"no_put":          clientv3.WithFilterPut(),
		"no_delete":       clientv3.WithFilterDelete(),
	}
	for _, argument := range arguments {
		selected = append(selected, all[c.text(argument)])
	}
	return selected
}

// recordWrite takes the response to a request that made these changes, which may be none.
func (c call) recordWrite(revision int64, made changes) int64 {
	c.history.observe(c.member, c.before, revision, len(made) > 0)
	if len(made) > 0 {
		c.history.recordChanges("write on "+c.address, revision, made)
	}
	return revision
}

func (c call) put() (any, error) {
	value := fmt.Sprint(c.number("value"), c.text("padding"))
	return c.putKey(c.key(), value, c.options("option")...)
}

func (c call) putKey(key, value string, options ...clientv3.OpOption) (int64, error) {
	response, err := c.Put(c.ctx, key, value, options...)
	if err != nil {
		return 0, err
	}
	return c.recordWrite(response.Header.Revision, changes{key: abbreviate([]byte(value))}), nil
}

func deletions(pairs []*mvccpb.KeyValue) changes {
	made := changes{}
	for _, pair := range pairs {
		made[string(pair.Key)] = deleted
	}
	return made
}

func (c call) delete() (any, error) {
	response, err := c.Delete(c.ctx, c.key(), append(c.options("scope"), clientv3.WithPrevKV())...)
	if err != nil {
		return nil, err
	}
	return c.recordWrite(response.Header.Revision, deletions(response.PrevKvs)), nil
}

// transact writes one key and deletes another, if a comparison of the first holds.
func (c call) transact() (any, error) {
	key, other, value := c.key(), keyPrefix+c.text("other"), fmt.Sprint(c.number("value"))
	if other == key {
		other += "/absent"
	}
	target, limit := c.text("compare"), c.recentRevision()
	field := map[string]clientv3.Cmp{
		"mod": clientv3.ModRevision(key), "create": clientv3.CreateRevision(key),
		"version": clientv3.Version(key),
	}[target]
	put := clientv3.OpPut(key, value)
	if c.flag("nested") {
		put = clientv3.OpTxn(nil, []clientv3.Op{put}, nil)
	}
	response, err := c.Txn(c.ctx).
		If(clientv3.Compare(field, "<", limit)).
		Then(clientv3.OpGet(key), put, clientv3.OpDelete(other, clientv3.WithPrevKV()),
			clientv3.OpGet(key, c.options("read")...)).
		Else(clientv3.OpGet(key)).
		Commit()
	if err != nil {
		return nil, err
	}
	var actual int64
	for _, pair := range response.Responses[0].GetResponseRange().Kvs {
		actual = map[string]int64{
			"mod": pair.ModRevision, "create": pair.CreateRevision, "version": pair.Version,
		}[target]
	}
	assert.Always(response.Succeeded == (actual < limit), "a transaction follows its comparison",
		harness.Details{target: actual, "limit": limit})
	var made changes
	if response.Succeeded {
		made = deletions(response.Responses[2].GetResponseDeleteRange().PrevKvs)
		made[key] = value
	}
	return c.recordWrite(response.Header.Revision, made), nil
}

// recordRead takes the response to a read of all keys with the option named mode.
func (c call) recordRead(mode string, revision int64, pairs []*mvccpb.KeyValue) read {
	if mode != "serializable" {
		c.history.observe(c.member, c.before, revision, false)
	}
	if mode == "revision" {
		revision = c.recentRevision()
	}
	result := read{c.address, revision, pairs}
	c.history.recordRead(result)
	return result
}

func (c call) readAll(mode string, options ...clientv3.OpOption) (read, error) {
	response, err := c.Get(c.ctx, prefix, append(options, clientv3.WithPrefix())...)
	if err != nil {
		return read{}, err
	}
	return c.recordRead(mode, response.Header.Revision, response.Kvs), nil
}

func (c call) get() (any, error) {
	result, err := c.readAll(c.text("mode"), c.options("mode")...)
	return result.revision, err
}

func (c call) getRange() (any, error) {
	return done(c.Get(c.ctx, c.key(), c.options("scope", "mode", "option")...))
}

func (c call) readInTransaction() (any, error) {
	all := clientv3.OpGet(prefix, append(c.options("mode"), clientv3.WithPrefix())...)
	response, err := c.Txn(c.ctx).
		If(clientv3.Compare(clientv3.Value(c.key()), "!=", "")).
		Then(all, clientv3.OpGet(c.key(), c.options("mode")...)).
		Else(all).
		Commit()
	if err != nil {
		return nil, err
	}
	pairs := response.Responses[0].GetResponseRange().Kvs
	return c.recordRead(c.text("mode"), response.Header.Revision, pairs).revision, nil
}

func (c call) compact() (any, error) {
	var options []clientv3.CompactOption
	if c.flag("physical") {
		options = append(options, clientv3.WithCompactPhysical())
	}
	c.history.recordCompaction(c.recentRevision())
	_, err := c.Compact(c.ctx, c.recentRevision(), options...)
	return c.recentRevision(), err
}
