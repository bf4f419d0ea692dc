package intercept

import "sync"

// merger makes one layer of several that follow each other. Its lock lets one merge run at a time, the outbox's too.
type merger struct {
	sync.Mutex
	ledger *ledger
	stacks *stacks

	bulkBytes int64 // of large writes that are an epoch of their own
}

// waitingMax is how many layers wait for a commit at most, unless named points or bulk (bulk.go) stand between them: every read looks
// through all of them.
const waitingMax = 3

// compact merges layers that wait, those first that cost least.
func (m *merger) compact() {
	m.Lock()
	defer m.Unlock()
	frozen := m.ledger.read().Sent != nil // its interval must stay as it is
	for !frozen {
		pair := m.cheapestPair()
		if pair == nil {
			return
		}
		m.stacks.replace(pair, mergeLayers(pair))
	}
}

// cheapestPair returns the two neighbours to merge next; nil when few enough layers wait.
func (m *merger) cheapestPair() []*layer {
	m.stacks.Lock()
	defer m.stacks.Unlock()
	layers := m.stacks.current.Load().layers
	waiting, best, cost := 0, -1, 0
	apart := func(l *layer) bool { return l.large >= m.bulkBytes && len(layers) <= bulkLayers }
	for i, l := range layers {
		if !l.mergeable() || apart(l) {
			continue
		}
		waiting++
		if i == 0 || l.first <= m.ledger.committedEnd() || !layers[i-1].mergeable() || layers[i-1].end <= m.ledger.committedEnd() ||
			layers[i-1].name != "" || apart(layers[i-1]) {
			continue
		}
		if n := layers[i-1].len() + l.len(); best < 0 || n < cost {
			best, cost = i, n
		}
	}
	if waiting <= waitingMax || best < 0 {
		return nil
	}
	return []*layer{layers[best-1], layers[best]}
}

// mergeable reports whether l may be merged with a neighbour; called with the stacks locked.
func (l *layer) mergeable() bool { return l.complete.Load() && !l.busy && !l.handed.Load() }

// squeeze merges the oldest layers, as far as nobody needs the state between them. On a full disk the oldest one can not go to the
// base, and what hosts discard stands in later ones: merged with those it may need no room any more.
func (m *merger) squeeze() {
	m.Lock()
	defer m.Unlock()
	for pair := m.oldestPair(); pair != nil; pair = m.oldestPair() {
		m.stacks.replace(pair, mergeLayers(pair))
	}
}

// oldestPair returns the two oldest layers if they may be one; nil if not.
func (m *merger) oldestPair() []*layer {
	sent := m.ledger.read().Sent != nil // its interval must stay as it is
	m.stacks.Lock()
	defer m.stacks.Unlock()
	layers := m.stacks.current.Load().layers
	if len(layers) < 2 {
		return nil
	}
	a, b, committed := layers[0], layers[1], m.ledger.committedEnd()
	switch {
	case !a.complete.Load() || !b.complete.Load() || a.name != "":
		return nil
	case b.end > committed && (a.end <= committed || sent || a.handed.Load() || b.handed.Load()):
		return nil
	}
	for p := range m.stacks.views {
		if a.end <= p.end && p.end < b.end {
			return nil
		}
	}
	return []*layer{a, b}
}
