package main

import (
	"fmt"
	"log"
	"math/rand/v2"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"squall.example/bugs/harness"
)

func (w *workload) operations() []harness.Operation[member] {
	return []harness.Operation[member]{
		{Name: "put", Weight: 30, Essential: true, Run: w.put},
		{Name: "get", Weight: 20, Essential: true, Run: w.get},
		{Name: "get at revision", Weight: 5, Run: w.getAtRevision},
		{Name: "serializable get", Weight: 5, Run: w.getSerializable},
		{Name: "delete", Weight: 15, Run: w.delete},
		{Name: "transaction", Weight: 10, Run: w.transact},
		{Name: "compact", Weight: 6, Run: w.compact},
		{Name: "request progress", Weight: 2, Run: w.requestProgress},
		{Name: "defragment", Weight: 0.5, Run: w.defragment},
		{Name: "move leader", Weight: 0.5, Run: w.moveLeader},
	}
}

func uniqueValue() string { return fmt.Sprintf("%x", rand.Uint64()) }

// recentRevision prefers the latest revisions, as clients of etcd do.
func (w *workload) recentRevision() int64 {
	latest := w.history.latestRevision()
	return latest + 1 - harness.LogUniform(1, min(latest, 32))
}

// recordWrite takes the response to a request that made these changes, which may be none.
func (w *workload) recordWrite(m member, before, revision int64, made changes) {
	w.history.observe(m, before, revision, len(made) > 0)
	if len(made) > 0 {
		w.history.recordChanges("write on "+m.address, revision, made)
	}
}

func (w *workload) put(m member) error {
	_, err := w.putKey(m, harness.Pick(w.keys))
	return err
}

func (w *workload) putKey(m member, key string, options ...clientv3.OpOption) (int64, error) {
	ctx, cancel := w.deadline()
	defer cancel()
	before, value := w.history.latestRevision(), uniqueValue()
	response, err := m.Put(ctx, key, value, options...)
	if err != nil {
		return 0, err
	}
	w.recordWrite(m, before, response.Header.Revision, changes{key: value})
	return response.Header.Revision, nil
}

func deletions(pairs []*mvccpb.KeyValue) changes {
	made := changes{}
	for _, pair := range pairs {
		made[string(pair.Key)] = deleted
	}
	return made
}

// delete removes a key, or sometimes all that begin with it.
func (w *workload) delete(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	options := []clientv3.OpOption{clientv3.WithPrevKV()}
	if rand.IntN(4) == 0 {
		options = append(options, clientv3.WithPrefix())
	}
	before := w.history.latestRevision()
	response, err := m.Delete(ctx, harness.Pick(w.keys), options...)
	if err == nil {
		w.recordWrite(m, before, response.Header.Revision, deletions(response.PrevKvs))
	}
	return err
}

// transact changes two keys if the first has not changed since a recent revision.
func (w *workload) transact(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	order := rand.Perm(len(w.keys))
	first, second, value := w.keys[order[0]], w.keys[order[1]], uniqueValue()
	before, since := w.history.latestRevision(), w.recentRevision()
	response, err := m.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(first), "<", since)).
		Then(clientv3.OpGet(first), clientv3.OpPut(first, value),
			clientv3.OpDelete(second, clientv3.WithPrevKV())).
		Else(clientv3.OpGet(first)).
		Commit()
	if err != nil {
		return err
	}
	var modified int64
	for _, pair := range response.Responses[0].GetResponseRange().Kvs {
		modified = pair.ModRevision
	}
	assert.Always(response.Succeeded == (modified < since), "a transaction follows its comparison",
		harness.Details{"modified": modified, "since": since})
	var made changes
	if response.Succeeded {
		made = deletions(response.Responses[2].GetResponseDeleteRange().PrevKvs)
		made[first] = value
	}
	w.recordWrite(m, before, response.Header.Revision, made)
	return nil
}

func (w *workload) readAll(m member, options ...clientv3.OpOption) (read, error) {
	ctx, cancel := w.deadline()
	defer cancel()
	response, err := m.Get(ctx, prefix, append(options, clientv3.WithPrefix())...)
	if err != nil {
		return read{}, err
	}
	return read{m.address, response.Header.Revision, response.Kvs}, nil
}

func (w *workload) readLinearizable(m member) (read, error) {
	before := w.history.latestRevision()
	result, err := w.readAll(m)
	if err == nil {
		w.history.observe(m, before, result.revision, false)
		w.history.recordRead(result)
	}
	return result, err
}

func (w *workload) get(m member) error {
	_, err := w.readLinearizable(m)
	return err
}

func (w *workload) getSerializable(m member) error {
	result, err := w.readAll(m, clientv3.WithSerializable())
	if err == nil {
		w.history.recordRead(result)
	}
	return err
}

func (w *workload) getAtRevision(m member) error {
	revision := w.recentRevision()
	result, err := w.readAll(m, clientv3.WithRev(revision))
	if err == nil {
		result.revision = revision
		w.history.recordRead(result)
	}
	return err
}

func (w *workload) compact(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	revision := w.recentRevision()
	w.history.recordCompaction(revision)
	_, err := m.Compact(ctx, revision)
	return err
}

func (w *workload) requestProgress(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	return m.RequestProgress(ctx)
}

func (w *workload) defragment(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	_, err := m.Defragment(ctx, m.address)
	return err
}

func (w *workload) moveLeader(m member) error {
	ctx, cancel := w.deadline()
	defer cancel()
	list, err := m.MemberList(ctx)
	if err != nil {
		return err
	}
	target := harness.Pick(list.Members)
	if _, err = m.MoveLeader(ctx, target.ID); err == nil {
		log.Println("moved the leadership to", target.Name)
	}
	return err
}
