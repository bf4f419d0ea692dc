package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestPresent covers the requests that a leader may send to a lagging node.
func TestPresent(t *testing.T) {
	entries := func(from uint64, terms ...uint64) *raft.AppendEntriesRequest {
		m := &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: from - 1, PrevLogTerm: terms[0]}
		for i, term := range terms[1:] {
			m.Entries = append(m.Entries, &raft.Log{Index: from + uint64(i), Term: term})
		}
		return m
	}

	commit := func(m *raft.AppendEntriesRequest, index uint64) *raft.AppendEntriesRequest {
		m.LeaderCommitIndex = index
		return m
	}

	for name, tc := range map[string]struct {
		reached bool
		sent    *raft.AppendEntriesRequest
		wants   uint64
		still   bool // the node counts as caught up
	}{
		"a new leader knows nothing":             {sent: entries(10, 4, 5)},
		"it names an entry of an earlier leader": {sent: commit(entries(10, 4, 5), 9)},
		"it names one of its own":                {sent: commit(entries(10, 5), 9), wants: 9},
		"it names one that it sends":             {sent: commit(entries(10, 4, 4, 5), 11), wants: 11},
		"it names one that comes later":          {sent: commit(entries(10, 4, 5), 900)},
		"at the present, nothing new":            {reached: true, sent: commit(entries(10, 5), 9), still: true},
		"at the present, an entry":               {reached: true, sent: commit(entries(10, 5, 5), 9), still: true},
		"more was agreed on than is sent":        {reached: true, sent: commit(entries(10, 5, 5), 900)},
	} {
		p := newCatchUpTracker()
		p.reached = tc.reached
		p.observe(tc.sent, nil)
		if p.pendingIndex() != tc.wants || p.caughtUp() != tc.still {
			t.Errorf("%s: wants %d, present %v", name, p.pendingIndex(), p.caughtUp())
		}
	}

	p := newCatchUpTracker()
	p.reached, p.lastRequest = true, time.Now().Add(-2*absentAfter)
	p.observe(commit(entries(10, 5), 9), nil)

	if p.caughtUp() || p.pendingIndex() > 0 {
		t.Error("after an absence, a request that may have waited is taken for the present")
	}

	p.fresh = time.Now()
	p.observe(commit(entries(10, 5), 9), nil)
	if p.reach(8); p.caughtUp() {
		t.Error("the present is reached before its last entry")
	}
	if p.reach(9); !p.caughtUp() {
		t.Error("the present is not reached")
	}
}
