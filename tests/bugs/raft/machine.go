package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/hashicorp/raft"

	"squall.example/bugs/harness"
)

// A leader repeats a snapshot if the response is lost or late. A run is too short for this many
// timeouts.
const maxRestoresOfOneSnapshot = 16

type state struct {
	Registers map[string]int64
	Index     uint64
	// Chain is a hash of all applied commands.
	Chain string
}

// machine is the replicated state machine.
type machine struct {
	mutex    sync.Mutex
	state    state
	journal  *journal
	restores map[uint64]int
}

func newMachine(journal *journal) *machine {
	empty := state{Registers: map[string]int64{}}
	return &machine{state: empty, journal: journal, restores: map[uint64]int{}}
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:6])
}

func (m *machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

func (m *machine) ApplyBatch(entries []*raft.Log) []any {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	results := make([]any, len(entries))
	var facts []fact
	for i, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}
		assert.Always(entry.Index > m.state.Index, "entries are applied in order",
			harness.Details{"index": entry.Index, "previous": m.state.Index})
		m.state.Index = entry.Index
		m.state.Chain = digest(append([]byte(m.state.Chain), entry.Data...))
		facts = append(facts, fact{Kind: appliedFact, Index: entry.Index, Value: m.state.Chain})
		results[i] = m.execute(entry.Data)
	}
	m.journal.record(facts...)
	return results
}

func (m *machine) execute(command []byte) any {
	var request harness.Request
	harness.Check(json.Unmarshal(command, &request))
	if request.Op == "write" {
		m.state.Registers[request.Key] = request.Value
	} else if value, ok := m.state.Registers[request.Key]; ok {
		return value
	}
	return nil
}

func (m *machine) appliedIndex() uint64 {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.state.Index
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	data, err := json.Marshal(m.state)
	return snapshot(data), err
}

func (m *machine) Restore(source io.ReadCloser) error {
	var restored state
	if err := json.NewDecoder(source).Decode(&restored); err != nil {
		return err
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.state = restored
	m.restores[restored.Index]++
	assert.Always(m.restores[restored.Index] <= maxRestoresOfOneSnapshot,
		"replication continues after a snapshot", harness.Details{"index": restored.Index})
	if m.restores[restored.Index] > maxRestoresOfOneSnapshot {
		// The run continues after the failure, and an unthrottled loop would take CPU minutes.
		time.Sleep(500 * time.Millisecond)
	}
	return nil
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
