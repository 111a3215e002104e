package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"squall.example/bugs/harness"
)

const journalFile = "journal"

// The kinds of fact.
const (
	leaderFact  = "leader"
	storedFact  = "stored"
	appliedFact = "applied"
)

// safetyProperties names, for each kind of fact, the property that two different values violate.
// These are Election Safety, Log Matching and State Machine Safety of the Raft paper.
var safetyProperties = map[string]string{
	leaderFact:  "a term has at most one leader",
	storedFact:  "entries with the same index and term are equal",
	appliedFact: "all servers apply the same commands",
}

// fact is an observation whose Value must be the same on all servers.
type fact struct {
	Kind  string
	Index uint64
	Term  uint64
	Value string
}

// journal keeps a server's facts across restarts. It is never synced, so that it does not change
// what a power loss does to Raft's files; a lost or torn line only hides a fact.
type journal struct{ file *os.File }

func openJournal() *journal {
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	return &journal{harness.Must(os.OpenFile(journalFile, flags, 0o644))}
}

func (j *journal) record(facts ...fact) {
	if len(facts) > 0 {
		harness.Must(fmt.Fprintf(j.file, "\n%s\n", harness.Must(json.Marshal(facts))))
	}
}

func parseJournal(data []byte) []fact {
	var all []fact
	for line := range bytes.Lines(data) {
		var facts []fact
		if json.Unmarshal(line, &facts) == nil {
			all = append(all, facts...)
		}
	}
	return all
}

// findConflict returns two facts that differ only in their Value.
func findConflict(facts []fact) (fact, fact, bool) {
	seen := map[fact]fact{}
	for _, second := range facts {
		subject := fact{Kind: second.Kind, Index: second.Index, Term: second.Term}
		if first, ok := seen[subject]; ok && first != second {
			return first, second, true
		}
		seen[subject] = second
	}
	return fact{}, fact{}, false
}

// observedStore records the entries that Raft stores, and checks the term.
type observedStore struct {
	*raftboltdb.BoltStore
	journal *journal
	mutex   sync.Mutex
	term    uint64
}

const termKey = "CurrentTerm"

func newObservedStore(store *raftboltdb.BoltStore, journal *journal) *observedStore {
	term, err := store.GetUint64([]byte(termKey))
	if !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		harness.Check(err)
	}
	return &observedStore{BoltStore: store, journal: journal, term: term}
}

func (s *observedStore) StoreLogs(entries []*raft.Log) error {
	if err := s.BoltStore.StoreLogs(entries); err != nil {
		return err
	}
	var facts []fact
	for _, entry := range entries {
		content := entry.Type.String() + " " + digest(entry.Data)
		facts = append(facts, fact{storedFact, entry.Index, entry.Term, content})
	}
	s.journal.record(facts...)
	return nil
}

func (s *observedStore) SetUint64(key []byte, value uint64) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if string(key) == termKey {
		assert.Always(value >= s.term, "a server's term never decreases",
			harness.Details{"term": value, "previous": s.term})
		s.term = value
	}
	return s.BoltStore.SetUint64(key, value)
}
