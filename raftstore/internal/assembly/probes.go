package assembly

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// probes tracks the points that were assembled for searches, and that nobody else has selected.
// Only the leader's memory has this list. A point that is missing from it expires like any other
// assembled point. The zero value is ready for use.
type probes struct {
	mu     sync.Mutex
	term   uint64 // the Raft term in which the points were added
	points map[probeKey]probe
}

type probeKey struct {
	group  ident.GroupID
	number uint64
}

type probe struct {
	searches map[string]bool // the IDs of the searches that use the point
	expires  time.Time
}

// enter forgets the points of an earlier term, because another leader may have given them out, and
// those whose search has never ended.
func (p *probes) enter(term uint64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.points == nil || p.term != term {
		p.term = term
		p.points = map[probeKey]probe{}
	}
	maps.DeleteFunc(p.points, func(_ probeKey, point probe) bool { return point.expires.Before(now) })
}

// add records a point that is about to be inserted for a search. enter must have been called.
func (p *probes) add(key probeKey, search []byte, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.points[key] = probe{searches: map[string]bool{string(search): true}, expires: now.Add(meta.AssembledLifetime)}
}

// use records that a point was selected. Without a search, the point is no longer a probe.
func (p *probes) use(key probeKey, search []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if len(search) == 0 {
		delete(p.points, key)
	} else if point, ok := p.points[key]; ok {
		point.searches[string(search)] = true
	}
}

// end removes a search, and returns the numbers of the points that only it has used.
func (p *probes) end(group ident.GroupID, search []byte) (unused []uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for key, point := range p.points {
		if key.group != group {
			continue
		}

		delete(point.searches, string(search))
		if len(point.searches) == 0 {
			delete(p.points, key)
			unused = append(unused, key.number)
		}
	}

	slices.Sort(unused)
	return unused
}

// EndSearch implements rpc.JournalServer.
func (s *Service) EndSearch(ctx context.Context, r *rpc.JournalRequest) (*rpc.EndSearchReply, error) {
	group, _, err := s.nodesOf(ctx, r.GetGroup())
	if err != nil {
		return nil, err
	}

	s.inserting.Lock()
	defer s.inserting.Unlock()
	s.probes.enter(s.raft.CurrentTerm(), s.now())

	// A selection either is recorded before this deletion, or waits for it and finds the point gone.
	// Prune spares the points that have a name, a pin or a lock.
	reply := &rpc.EndSearchReply{}
	err = s.selections.During(group, func(func(uint64) bool) error {
		unused := s.probes.end(group, r.GetSearch())
		if len(unused) == 0 {
			return nil
		}

		reply.Changed = true
		_, err := s.raft.Propose(&meta.Prune{Groups: []meta.PruneGroup{{Group: group, Delete: unused}}})
		return err
	})
	return reply, err
}
