package meta

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Points holds the recovery points of one group, with their names, times and lock. Its slices are
// copy-on-write. A point passes through one of these sequences of states:
//
//	kept -delete-> hidden -release-> gone
//	kept -release-> kept without wire packs -delete-> gone
//
// Invariant: in tree order, numbers increase, and so do times unless a leader's clock went back.
// The head is the last point and is never hidden.
type Points struct {
	id        ident.GroupID
	timelines []timeline
	numbers   uint64 // last point number assigned
	released  uint64 // points up to this number no longer need their wire packs
	head      ident.Point
	headTime  int64
	hidden    int // points in the tree that are deleted but not released
	tree      pointTree
	newest    newest
	names     map[uint64]string // keyed by point number; copy-on-write
	staged    []uint64          // numbers of the kept staged points, ascending
	assembled []assembledPoint  // the kept points from InsertPoint, ascending; copy-on-write
	lock      lock
	shifts    []shift // sorted by point number; grows by append, so copies must clip it
}

func newPoints(id ident.GroupID) Points {
	return Points{id: id, tree: newPointTree()}
}

// PointsOf returns the points of a group. For an unknown group the result is empty.
func (s *State) PointsOf(id ident.GroupID) *Points {
	if g := s.groups[id]; g != nil {
		return &g.Points
	}
	return new(newPoints(id))
}

// timeline is one uninterrupted history of a group. end is the last sequence number committed on
// it, and is set when the next timeline begins.
type timeline struct {
	id  ident.Timeline
	end ident.Seq
}

// Entry is one kept point.
type Entry struct {
	Point  ident.Point
	Number uint64
	Time   int64 // Unix nanoseconds
	Name   string
	Data   string // chain.Commit, canonical encoding
}

// Commit decodes the commit that made the point.
func (e Entry) Commit() (*chain.Commit, error) { return chain.DecodeCommit([]byte(e.Data)) }

// append makes c the group's head, with time at.
func (ps *Points) append(c *chain.Commit, data string, at int64) Entry {
	onlyConverts := ps.onlyConverts(c)
	if ps.timeline(c.Timeline) < 0 {
		ps.keepConvertingHead()
		closed := append([]timeline(nil), ps.timelines...)
		if n := len(closed); n > 0 {
			closed[n-1].end = ps.head.End
		}
		ps.timelines = append(closed, timeline{id: c.Timeline})
	}

	ps.numbers++
	p := point{
		timeline: uint32(len(ps.timelines) - 1),
		end:      c.End,
		number:   ps.numbers,
		time:     at,
		commit:   data,
	}

	s := ps.insert(p)
	if onlyConverts || hasStagingVolume(c) {
		ps.noteStaged(p.number)
	}
	ps.headTime = p.time

	if c.Name != "" {
		ps.setName(p.number, ps.freeName(c.Name))
	}

	e := ps.entry(s)
	ps.head = e.Point
	return e
}

func (ps *Points) entry(s packedPoint) Entry {
	p, n := ps.unpack(s), ps.newest
	if n.of != s {
		n.commit = ps.fullCommit(s)
		n.digest = sha256.Sum256([]byte(n.commit))
	}

	return Entry{
		Point:  ident.Point{Group: ps.id, Timeline: ps.timelines[p.timeline].id, End: p.end, Digest: n.digest},
		Number: p.number,
		Time:   p.time,
		Name:   ps.names[p.number],
		Data:   n.commit,
	}
}

// timeline returns the index of a timeline, or -1 if the group was never on it.
func (ps *Points) timeline(id ident.Timeline) int {
	return slices.IndexFunc(ps.timelines, func(t timeline) bool { return t.id == id })
}

// find returns the point with the timeline and end of p. It ignores the digest.
func (ps *Points) find(p ident.Point) (packedPoint, bool) {
	i := ps.timeline(p.Timeline)
	if i < 0 {
		return packedPoint{}, false
	}
	return ps.tree.Lookup(packedPoint{timeline: uint32(i), end: p.End})
}

// kept returns the point p if it is kept.
func (ps *Points) kept(p ident.Point) (Entry, error) {
	found, ok := ps.find(p)
	if ok && !found.hidden {
		if e := ps.entry(found); e.Point == p {
			return e, nil
		}
	}
	return Entry{}, fmt.Errorf("%w: point %s", rpc.ErrUnknown, p)
}

func (ps *Points) setName(number uint64, name string) {
	names := cloneMap(ps.names)
	delete(names, number)
	if name != "" {
		names[number] = name
	}
	ps.names = names
}

func (ps *Points) named(name string) bool {
	for _, n := range ps.names {
		if n == name {
			return true
		}
	}
	return false
}

// freeName returns name, or the first of name-2, name-3, … that no point of the group has.
func (ps *Points) freeName(name string) string {
	free := name
	for i := 2; ps.named(free); i++ {
		free = fmt.Sprintf("%s-%d", name, i)
	}
	return free
}

// Head returns the newest point; the zero Entry when there is none.
func (ps *Points) Head() Entry {
	p, ok := ps.tree.Back()
	if !ok {
		return Entry{}
	}
	return ps.entry(p)
}

// List returns the kept points, oldest first. If limit is not 0, it returns only that many of the
// newest points.
func (ps *Points) List(limit int) []Entry {
	var l []Entry
	for p := range ps.tree.Backward() {
		if !p.hidden {
			l = append(l, ps.entry(p))
		}
		if limit != 0 && len(l) >= limit {
			break
		}
	}
	slices.Reverse(l)
	return l
}

// Chain returns the points that may still have wire packs, including deleted ones, oldest first. A
// replica decodes them in this order to catch up.
func (ps *Points) Chain() []Entry {
	var l []Entry
	for p := range ps.tree.Backward() {
		if p.number() <= ps.released {
			break
		}
		l = append(l, ps.entry(p))
	}
	slices.Reverse(l)
	return l
}

// HasNoVolumes reports whether there is no point, or the newest has no volume.
func (ps *Points) HasNoVolumes() bool {
	c, err := ps.Head().Commit()
	return ps.head.IsZero() || err == nil && len(c.Volumes) == 0
}
