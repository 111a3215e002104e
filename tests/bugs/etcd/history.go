package main

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"squall.example/bugs/harness"
)

const (
	// deleted stands for a deletion among values, none of which is empty.
	deleted = ""
	// repeatable is the only value that is written more than once.
	repeatable = "leased"
)

// abbreviate replaces the end of a long value by a checksum.
func abbreviate(value []byte) string {
	if len(value) <= 20 {
		return string(value)
	}
	return fmt.Sprintf("%s~%x", value[:11], crc32.ChecksumIEEE(value))
}

// changes maps the keys that one revision changed to their new values.
type changes map[string]string

// read is the result of a range request for all keys.
type read struct {
	member   string
	revision int64
	pairs    []*mvccpb.KeyValue
}

func (r read) has(key string) bool {
	isKey := func(pair *mvccpb.KeyValue) bool { return string(pair.Key) == key }
	return slices.ContainsFunc(r.pairs, isKey)
}

// history is what all clients have learned about the store. Revisions give the order of all
// changes, so no search for a linearization is needed.
type history struct {
	mutex sync.Mutex
	// latest is the highest revision that any response has shown to be committed.
	latest int64
	// revisions has only those whose changes are known completely.
	revisions map[int64]changes
	written   map[string]int64
	// compactions has the revisions of all compaction requests, whatever their outcome.
	compactions map[int64]bool
	reads       []read
}

func newHistory() *history {
	return &history{
		latest:      1,
		revisions:   map[int64]changes{},
		written:     map[string]int64{},
		compactions: map[int64]bool{},
	}
}

func (h *history) latestRevision() int64 {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.latest
}

// observe checks the revision of a linearizable response against the latest one that was known
// before the request was sent.
func (h *history) observe(m member, before, revision int64, isWrite bool) {
	details := harness.Details{"member": m.address, "known": before, "revision": revision}
	if isWrite {
		assert.Always(revision > before, "a write gets a new revision", details)
	} else {
		assert.Always(revision >= before, "a linearizable read is not stale", details)
	}
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.latest = max(h.latest, revision)
}

// recordChanges takes all changes of a revision, from the response to a write or from a watch.
func (h *history) recordChanges(source string, revision int64, observed changes) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.latest = max(h.latest, revision)
	if known, ok := h.revisions[revision]; ok {
		if !maps.Equal(known, observed) {
			details := h.describe(revision)
			details["source"], details["observed"] = source, observed
			assert.Always(false, "a revision has one set of changes", details)
		}
		return
	}
	h.revisions[revision] = observed
	for _, value := range observed {
		if value == deleted || value == repeatable {
			continue
		}
		first, isRepeated := h.written[value]
		assert.Always(!isRepeated, "a write takes effect at most once",
			harness.Details{"value": value, "revisions": []int64{first, revision}})
		h.written[value] = revision
	}
}

func (h *history) recordCompaction(revision int64) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.compactions[revision] = true
}

func (h *history) recordRead(result read) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.reads = append(h.reads, result)
}

// describe says what is known about a revision. The caller holds the mutex.
func (h *history) describe(revision int64) harness.Details {
	return harness.Details{
		"revision": revision, "changes": h.revisions[revision], "compacted_at": h.compactions[revision],
	}
}

func (h *history) reportGap(source string, missing, received int64) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	details := h.describe(missing)
	details["source"], details["received"] = source, received
	assert.Always(false, "a watch delivers every event", details)
}

// checkReads compares each read with the changes up to its revision.
func (h *history) checkReads() {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	for _, result := range h.reads {
		if key, ok := h.findWrongKey(result); ok {
			assert.Always(false, "a read shows the store at its revision",
				harness.Details{"member": result.member, "revision": result.revision, "key": key})
			return
		}
	}
}

// findWrongKey goes back from the read's revision to the last known change of each key.
func (h *history) findWrongKey(result read) (string, bool) {
	returned := map[string]*mvccpb.KeyValue{}
	for _, pair := range result.pairs {
		key := string(pair.Key)
		returned[key] = pair
		known, ok := h.revisions[pair.ModRevision]
		if pair.ModRevision > result.revision || ok && known[key] != abbreviate(pair.Value) {
			return key, true
		}
	}
	checked := map[string]bool{}
	// A revision whose changes are unknown may have deleted any key.
	isComplete := true
	for revision := result.revision; revision > 1; revision-- {
		known, ok := h.revisions[revision]
		isComplete = isComplete && ok
		for _, key := range slices.Sorted(maps.Keys(known)) {
			if checked[key] {
				continue
			}
			checked[key] = true
			pair, isPresent := returned[key]
			isOutdated := isPresent && pair.ModRevision < revision
			isLost := !isPresent && known[key] != deleted && isComplete
			if isOutdated || isLost {
				return key, true
			}
		}
	}
	return "", false
}
