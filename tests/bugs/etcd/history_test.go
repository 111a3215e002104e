package main

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestReadIsComparedWithKnownChanges(t *testing.T) {
	h := newHistory()
	// The changes of revision 5 are unknown.
	h.revisions = map[int64]changes{2: {"k": "a"}, 3: {"k": deleted}, 4: {"k": "b"}}
	holding := func(value string, modified int64) []*mvccpb.KeyValue {
		return []*mvccpb.KeyValue{{Key: []byte("k"), Value: []byte(value), ModRevision: modified}}
	}
	for _, test := range []struct {
		name     string
		revision int64
		pairs    []*mvccpb.KeyValue
		isWrong  bool
	}{
		{"current value", 4, holding("b", 4), false},
		{"deleted key", 3, nil, false},
		{"unknown deletion", 5, nil, false},
		{"unknown write", 5, holding("c", 5), false},
		{"overwritten value", 5, holding("a", 2), true},
		{"value of a deleted key", 3, holding("a", 2), true},
		{"lost key", 4, nil, true},
		{"future value", 3, holding("b", 4), true},
		{"other value", 4, holding("c", 4), true},
	} {
		_, isWrong := h.findWrongKey(read{revision: test.revision, pairs: test.pairs})
		if isWrong != test.isWrong {
			t.Errorf("%s: wrong is %t", test.name, isWrong)
		}
	}
}
