package meta

import (
	"cmp"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// AssembledLifetime is how long a point that was assembled from the journal is kept without a name.
// Retention rules neither keep nor count such a point, because they would delete it at once, or let
// it displace their own points.
const AssembledLifetime = 24 * time.Hour

// assembledMax limits the unnamed assembled points of a group, and with them the space that a
// gateway can occupy by assembling.
const assembledMax = 256

// assembledPoint is a point from InsertPoint. It expires when the time of the group's head passes
// until.
type assembledPoint struct {
	number uint64
	until  int64 // Unix nanoseconds
}

// InsertPoint makes a point that retention has deleted a kept point again, after a node has
// assembled it from its journal. It is idempotent.
type InsertPoint struct {
	Group  ident.GroupID
	Number uint64
	Time   int64  // the time that the point had, Unix nanoseconds
	Now    int64  // the leader's clock
	Data   []byte // chain.Commit, canonical encoding

	HasMachine bool // false if the journal has lost the point's machine definition
	Machine    string
}

func (*InsertPoint) Kind() Kind { return KindInsertPoint }

func (m *InsertPoint) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Number)
	c.varint(&m.Time)
	c.varint(&m.Now)
	c.blob(&m.Data, MaxCommitBytes)
	c.flag(&m.HasMachine)
	c.text(&m.Machine, MaxMachineBytes)
}

func (m *InsertPoint) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}

	c, err := chain.DecodeCommit(m.Data)
	if err != nil || c.Group != m.Group {
		return refuse(rpc.ErrBadRequest, "point number %d is not a commit of group %s", m.Number, m.Group)
	}
	if e, err := g.kept(c.Point()); err == nil {
		return Result{Point: e, Repeat: true}
	}
	if err := g.checkAssembledLimit(); err != nil {
		return Result{Err: err}
	}

	machines := g.machines
	if m.HasMachine {
		machines = g.machinesWith(m.Number, m.Machine)
	}
	if len(machines) > MaxMachineVersions {
		return refuse(rpc.ErrInUse, "the points of group %s already have %d different machine definitions; delete old snapshots", g.name, MaxMachineVersions)
	}

	p, ok := g.bringBack(m, c)
	if !ok {
		return refuse(rpc.ErrUnknown, "point %s with the number %d is not part of the history of group %s", c.Point(), m.Number, g.name)
	}

	s.metadataVersion++
	g.machines = machines
	i, _ := g.searchAssembled(m.Number)
	until := max(m.Now, g.headTime) + int64(AssembledLifetime)
	g.assembled = slices.Concat(g.assembled[:i], []assembledPoint{{m.Number, until}}, g.assembled[i:])
	return Result{Point: g.entry(p), Changed: []ident.GroupID{g.id}}
}

// bringBack puts a deleted point into the tree, or reveals it if it is still there. It changes
// nothing if the point does not fit.
func (ps *Points) bringBack(m *InsertPoint, c *chain.Commit) (_ packedPoint, ok bool) {
	if p, found := ps.find(c.Point()); found {
		if p.number() != m.Number || ps.entry(p).Point != c.Point() {
			return p, false
		}
		p.hidden = false
		ps.hidden--
		ps.tree.Set(p)
		return p, true
	}

	timeline := ps.timeline(c.Timeline)
	if timeline < 0 || m.Number == 0 || m.Number > ps.released {
		return packedPoint{}, false
	}

	key, position := packedPoint{timeline: uint32(timeline), end: c.End}, ps.from(m.Number)
	next, ok := ps.tree.LookupAt(position)
	if !ok || next.number() == m.Number || !packedLess(key, next) {
		return packedPoint{}, false
	}
	if before, ok := ps.tree.LookupAt(position - 1); ok && !packedLess(before, key) {
		return packedPoint{}, false
	}

	head := ps.newest
	p := ps.insert(point{timeline: key.timeline, end: c.End, number: m.Number, time: m.Time, commit: string(m.Data)})
	ps.newest = head
	return p, true
}

// checkAssembledLimit returns rpc.ErrInUse if the group may have no further assembled point.
func (ps *Points) checkAssembledLimit() error {
	if len(ps.unnamedAssembled()) >= assembledMax {
		return refuse(rpc.ErrInUse, "the group already has %d points that were assembled from its journal; delete some, or wait a day until they expire", assembledMax).Err
	}
	return nil
}

// Displaced returns the numbers of the assembled points that must be deleted before a group can have
// another one. They are those that were assembled first, among the points without a name, a pin or
// a lock. A point that selected reports is taken only if no other is left. Displaced returns
// rpc.ErrInUse if there are too few such points.
func (s *State) Displaced(id ident.GroupID, selected func(number uint64) bool) ([]uint64, error) {
	g, err := s.group(id)
	if err != nil {
		return nil, err
	}

	unnamed := g.unnamedAssembled()
	excess := len(unnamed) + 1 - assembledMax
	if excess <= 0 {
		return nil, nil
	}

	slices.SortStableFunc(unnamed, func(a, b assembledPoint) int { return cmp.Compare(a.until, b.until) })
	protected := s.protected(g)
	var unused, aboutToBeUsed []uint64
	for _, p := range unnamed {
		switch {
		case protected[p.number]:
		case selected(p.number):
			aboutToBeUsed = append(aboutToBeUsed, p.number)
		default:
			unused = append(unused, p.number)
		}
	}

	candidates := append(unused, aboutToBeUsed...)
	if len(candidates) < excess {
		return nil, refuse(rpc.ErrInUse, "the group has %d points that were assembled from its journal, and all are in use; "+
			"delete a clone of one of them, or give one a name", assembledMax).Err
	}
	return candidates[:excess], nil
}

func (ps *Points) searchAssembled(number uint64) (int, bool) {
	return slices.BinarySearchFunc(ps.assembled, number, func(p assembledPoint, n uint64) int { return cmp.Compare(p.number, n) })
}

// IsAssembled reports whether the point with the number is kept, and has come from InsertPoint.
func (ps *Points) IsAssembled(number uint64) bool {
	_, found := ps.searchAssembled(number)
	return found
}

func (ps *Points) forgetAssembled(number uint64) {
	if i, found := ps.searchAssembled(number); found {
		ps.assembled = slices.Concat(ps.assembled[:i], ps.assembled[i+1:])
	}
}

func (ps *Points) unnamedAssembled() []assembledPoint {
	return slices.DeleteFunc(slices.Clone(ps.assembled), func(p assembledPoint) bool { return ps.names[p.number] != "" })
}

// expiredAssembled returns the numbers of the unnamed assembled points whose time is over.
func (ps *Points) expiredAssembled() (numbers []uint64) {
	for _, p := range ps.unnamedAssembled() {
		if p.until <= ps.headTime {
			numbers = append(numbers, p.number)
		}
	}
	return numbers
}

func (ps *Points) codeAssembled(c *coder) {
	list(c, &ps.assembled, MaxListItems, 2, func(p *assembledPoint) {
		c.uvarint(&p.number)
		c.varint(&p.until)
	})
}
