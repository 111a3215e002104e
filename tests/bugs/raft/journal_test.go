package main

import "testing"

func TestConflictNeedsTheSameKindIndexAndTerm(t *testing.T) {
	facts := []fact{
		{storedFact, 7, 2, "a"}, {storedFact, 7, 2, "a"}, {storedFact, 7, 3, "b"},
		{storedFact, 8, 2, "c"}, {appliedFact, 7, 2, "d"},
	}
	if first, second, ok := findConflict(facts); ok {
		t.Fatalf("%v conflicts with %v", first, second)
	}
	first, second, ok := findConflict(append(facts, fact{storedFact, 7, 3, "e"}))
	if !ok || first.Value != "b" || second.Value != "e" {
		t.Fatalf("got %v, %v, %v", first, second, ok)
	}
}

func TestJournalSkipsTornLines(t *testing.T) {
	data := "\n[{\"Kind\":\"leader\",\"Te\x00\x00\n[{\"Kind\":\"leader\",\"Term\":3,\"Value\":\"n1\"}]\n"
	facts := parseJournal([]byte(data))
	if len(facts) != 1 || facts[0] != (fact{leaderFact, 0, 3, "n1"}) {
		t.Fatalf("got %v", facts)
	}
}
