package meta

import (
	"math"
	"slices"

	"github.com/weirstor/weir/replicate/rpc"
)

func (m *NamePoint) apply(s *State, _ uint64) Result {
	e, err := s.Find(m.Point)
	if err != nil {
		return Result{Err: err}
	}

	g := s.groups[m.Point.Group]
	if e.Name != "" && m.Name != e.Name && !g.MinimumOnly() && g.lock.remainingOf(e.Number) > 0 {
		return refuse(rpc.ErrInUse, "point %q is locked, and its name with it", e.Name)
	}
	if m.Name != "" && m.Name != e.Name && g.named(m.Name) {
		return refuse(rpc.ErrExists, "a point of group %s is called %q", g.id, m.Name)
	}

	s.metadataVersion++
	g.setName(e.Number, m.Name)
	return Result{}
}

func (m *SetRetention) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	s.setOwnRule(g, Rule{Last: m.KeepLast})
	return Result{}
}

func (m *DeletePoints) apply(s *State, _ uint64) Result { return m.delete(s, false) }

// Check returns the error with which the command would be refused, or nil.
func (m *DeletePoints) Check(s *State) error { return m.check(s, false).Err }

func (m *DeletePoints) check(s *State, force bool) Result {
	for _, p := range m.Points {
		e, err := s.Find(p)
		if err != nil {
			return Result{Err: err}
		}

		g := s.groups[p.Group]
		if left := g.LockedFor(e.Number); left > 0 && !(force && g.MinimumOnly()) {
			return refuse(rpc.ErrInUse, "point %d is locked for %.0f more hours", p.End, math.Ceil(left.Hours()))
		}
		if g.head == p {
			return refuse(rpc.ErrInUse, "point %s is the head", p)
		}
		if pin, ok := s.Pins.of(p); ok {
			return refuse(rpc.ErrInUse, "point %s is kept by %s of %s", p, pin.Note, pin.Owner)
		}
	}

	return Result{}
}

// delete is atomic: if any point cannot be deleted, none is. force overrides the minimum retention.
func (m *DeletePoints) delete(s *State, force bool) Result {
	if refused := m.check(s, force); refused.Err != nil {
		return refused
	}

	s.metadataVersion++

	var r Result
	for _, p := range m.Points {
		g := s.groups[p.Group]
		found, ok := g.find(p)
		if !ok || found.hidden {
			continue // listed twice
		}
		g.setName(found.number(), "")
		g.forget(found)
		if force {
			g.lock.points = slices.DeleteFunc(slices.Clone(g.lock.points), func(l lockedPoint) bool { return l.number == found.number() })
		}
		r.Forgotten = append(r.Forgotten, Forgotten{Group: g.id, Numbers: []uint64{found.number()}, ByRequest: true})
	}

	return r
}

// forget deletes a point, or hides it while later ones may have to be decoded against it.
func (ps *Points) forget(p packedPoint) {
	ps.forgetStaged(p.number())
	ps.forgetAssembled(p.number())
	if p.number() <= ps.released {
		ps.remove(p)
		return
	}
	p.hidden = true
	ps.hidden++
	ps.tree.Set(p)
}

// apply skips entries that have become invalid since the leader proposed the command, such as
// deleted groups and points that have been named.
func (m *Prune) apply(s *State, _ uint64) Result {
	var r Result
	for _, t := range m.Groups {
		g := s.groups[t.Group]
		if g == nil {
			continue
		}
		if gone := g.prune(t.Delete, s.protected(g)); len(gone) > 0 {
			r.Forgotten = append(r.Forgotten, Forgotten{Group: g.id, Numbers: gone})
		}
		s.release(g, t.Release, &r)
	}

	return r
}

// prune deletes the points with the given numbers, except named points, protected points and the
// head. It returns the numbers that it deleted.
func (ps *Points) prune(numbers []uint64, protected map[uint64]bool) (gone []uint64) {
	for _, n := range slices.Backward(slices.Sorted(slices.Values(numbers))) { // newest first, to avoid merging deltas into doomed points
		p, ok := ps.tree.LookupAt(ps.from(n))
		if ok && p.number() == n && !protected[n] && !p.hidden && ps.names[n] == "" && n != ps.numbers {
			ps.forget(p)
			gone = append(gone, n)
		}
	}
	slices.Reverse(gone)
	return gone
}

// release drops the references to the wire packs of all points up to number upTo. By then, enough
// replicas have converted them to store packs.
func (s *State) release(g *group, upTo uint64, r *Result) {
	if upTo <= g.released || upTo > g.numbers {
		return
	}

	var hidden []packedPoint
	for p := range g.tree.Backward() {
		if p.number() <= g.released {
			break
		}
		if p.number() > upTo {
			continue
		}
		s.Packs.unreference(g.unpack(p), r)
		if p.hidden {
			hidden = append(hidden, p)
		}
	}

	g.released = upTo
	for _, p := range hidden {
		g.remove(p)
		g.hidden--
	}
}
