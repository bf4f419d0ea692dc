package intercept

import (
	"runtime"
	"sync"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
)

// merger merges consecutive layers. Its lock serializes all merges, including those of the outbox.
type merger struct {
	sync.Mutex
	ledger *ledger
	stacks *stacks

	bulkBytes int64 // amount of large writes that forms an epoch of its own
}

// waitingMax is the most layers that wait for a commit, unless named points or large writes (see
// bulkPerCore) keep them apart. The limit exists because every read searches all layers.
const waitingMax = 3

// compact merges waiting layers, cheapest pair first.
func (m *merger) compact() {
	m.Lock()
	defer m.Unlock()
	for pair := m.cheapestPair(); pair != nil; pair = m.cheapestPair() {
		m.stacks.replace(pair, mergeLayers(pair))
	}
}

// cheapestPair returns the two adjacent layers to merge next, or nil if no merge is needed or
// allowed.
func (m *merger) cheapestPair() []*layer {
	m.stacks.Lock()
	defer m.stacks.Unlock()

	layers := m.stacks.current.Load().layers
	waiting, best, cost := 0, -1, 0
	apart := func(l *layer) bool { return l.large >= m.bulkBytes && len(layers) <= bulkLayers }
	for i, l := range layers {
		if !l.mergeable() || apart(l) || m.stacks.rounds.endsNewest(l) {
			continue
		}
		waiting++
		if i == 0 || l.first <= m.ledger.committedEnd() || !layers[i-1].mergeable() || layers[i-1].end <= m.ledger.committedEnd() ||
			m.stacks.rounds.keepsEnd(layers[i-1]) || apart(layers[i-1]) {
			continue
		}
		if n := layers[i-1].len() + l.len(); best < 0 || n < cost {
			best, cost = i, n
		}
	}

	if waiting <= waitingMax || best < 0 || !m.mayJoin(layers[best-1], layers[best]) {
		return nil
	}
	return []*layer{layers[best-1], layers[best]}
}

// mayJoin reports whether no commit needs the state between two adjacent layers. An epoch is handed
// out, then sent, then committed, and these states overlap. Checking them in that order sees at
// least one of them, even if the epoch advances concurrently.
func (m *merger) mayJoin(a, b *layer) bool {
	handed := a.handedOut.Load() || b.handedOut.Load()
	sent, committed := m.ledger.ends()
	return b.end <= committed || a.end > committed && !handed && sent == 0
}

// mergeable reports whether l may be merged with a neighbour; called with the stacks locked.
func (l *layer) mergeable() bool { return l.complete.Load() && !l.busy && !l.handedOut.Load() }

// mergeOldestIf merges the two oldest layers for as long as nothing needs the state between them
// and wanted returns true.
func (m *merger) mergeOldestIf(wanted func(pair []*layer) bool) { m.mergeFromIf(0, wanted) }

// mergeFromIf is mergeOldestIf for the layers from position i on.
func (m *merger) mergeFromIf(i int, wanted func(pair []*layer) bool) {
	m.Lock()
	defer m.Unlock()
	for pair := m.pairAt(i); pair != nil && wanted(pair); pair = m.pairAt(i) {
		m.stacks.replace(pair, mergeLayers(pair))
	}
}

// pairAt returns the layers at the positions i and i+1 if they may be merged, and otherwise nil.
func (m *merger) pairAt(i int) []*layer {
	m.stacks.Lock()
	defer m.stacks.Unlock()

	layers := m.stacks.current.Load().layers
	if len(layers) < i+2 {
		return nil
	}

	a, b := layers[i], layers[i+1]
	if !a.complete.Load() || !b.complete.Load() || m.stacks.rounds.keepsEnd(a) || !m.mayJoin(a, b) {
		return nil
	}

	for p := range m.stacks.views {
		if a.end <= p.end && p.end < b.end {
			return nil
		}
	}

	return []*layer{a, b}
}

// Merging queued epochs avoids sending data that has been overwritten. Large writes are seldom
// overwritten, however, and a burst of them in a single epoch would reach the provider's store and
// the standby disks only after its last byte. Writes tagged as bulk data are therefore sent in
// epochs of bounded size, so that the provider ingests one epoch while the next is packaged.
const (
	bulkPerCore = 48 << 20 // epoch bytes per core: enough pieces that few workers wait for the last one
	bulkLayers  = 32       // most layers to keep unmerged, because every read searches all of them
	bulkStale   = 8        // an epoch is merged anyway if 1/8 of it has been overwritten
)

func bulkBytesDefault() int64 { return bulkPerCore * int64(min(max(runtime.NumCPU(), 2), 16)) }

func isLarge(e extent.Entry) bool {
	return !e.Zero() && classify.Tag(e.Tag).Bulk()
}

// bulkOf returns the shortest prefix of run that has enough large data for an epoch of its own, or
// all of run.
func (m *merger) bulkOf(run []*layer) []*layer {
	var large int64
	for i, l := range run {
		if large += l.large; large < m.bulkBytes {
			continue
		}
		var stale int64
		for _, l := range run[:i+1] {
			stale += l.overwrittenBy(run[i+1:])
		}
		if stale*bulkStale < large {
			return run[:i+1]
		}
		break
	}

	return run
}

// overwrittenBy returns the number of bytes of l's large data that later layers have overwritten.
// All layers must be complete.
func (l *layer) overwrittenBy(later []*layer) (n int64) {
	var over []extent.Entry
	for number := range uint32(len(*l.volumes.Load())) {
		for e := range l.sealed(number).All() {
			if !isLarge(e) {
				continue
			}
			over = over[:0]
			for _, o := range later {
				over = o.sealed(number).Append(over, e.Off, e.End())
			}
			for _, x := range over {
				n += int64(x.Len)
			}
		}
	}

	return n
}
