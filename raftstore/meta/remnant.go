package meta

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Only returns what the State knows of one group and of the objects with its content: a snapshot of that is enough to go on with the
// group where the rest is lost.
func (s *State) Only(id ident.GroupID) (*State, error) {
	g := s.groups[id]
	if g == nil {
		return nil, fmt.Errorf("%w: group %s", rpc.ErrUnknown, id)
	}
	c := New()
	c.cluster, c.Members.replicas, c.keepLast = s.cluster, s.Members.replicas, s.keepLast
	c.upgrade, c.roster = s.upgrade, s.roster
	c.groups[id] = g.clone()
	c.groups[id].lock = g.lock.anew()
	c.takePins(s, id)
	if r, ok := s.rules[id]; ok {
		c.rules[id] = r
	}
	if q := s.quotas[id]; q > 0 {
		c.quotas[id] = q
	}
	c.Objects.bucket, c.Objects.last = s.Objects.bucket, s.Objects.last|lastRounding
	for _, o := range s.Objects.Of(id) {
		c.Objects.known.add(o)
	}
	return c, nil
}

// lastRounding rounds the number of the last object up, so that a group is not described anew for each object of another one.
const lastRounding = 1<<16 - 1

// generationShift: the upper half of a session term counts how often the group was left of a lost cluster. So no term is given again,
// and sessions of before are told to begin anew.
const generationShift = 32

// staleTerm says why a session may not go on whose term is below the group's. rpc.ErrBadRequest has the gateway begin another one;
// rpc.ErrStaleTerm means that another gateway has.
func (g *group) staleTerm(term uint64) error {
	if term>>generationShift < g.term>>generationShift {
		return fmt.Errorf("%w: session %d of group %s is of before the cluster was recovered: begin another", rpc.ErrBadRequest, term, g.id)
	}
	return fmt.Errorf("%w: term is %d, session has %d", rpc.ErrStaleTerm, g.term, term)
}

// Remnant is what is left of a cluster whose agreement is lost.
type Remnant struct {
	Cluster  ident.ClusterID
	Node     Node            // the only member
	Key      Key             // of its certificate
	Bucket   ident.UUID      // zero: there is none
	Replicas uint32          // of a group, when there are enough nodes again
	KeepLast uint32          // unnamed points of groups that begin later
	Told     []*State        // by Only, at most one of a group
	Noted    []*State        // by Described, or whole ones; each may know more of a group than Told does
	Points   []LeftPoint     // that the node has
	Objects  map[uint32]bool // numbers of those in the bucket that are needed

	KeepLastSet bool // KeepLast was asked for, and goes before the default rule that the cluster had
}

// LeftPoint is a point that can be read.
type LeftPoint struct {
	Group  ident.GroupID
	Number uint64
	Commit string // canonical encoding
}

// State returns the State with which the node goes on. Points keep their numbers, and none is given again. A group of which nobody has told
// or noted a rule keeps every point, until somebody gives it one. Locks begin anew, with their full time.
// Nothing follows a volume any more, and nobody has a session: disks may show points that are lost.
func (r *Remnant) State() (*State, error) {
	s := New()
	s.cluster, s.Members.replicas, s.keepLast = r.Cluster, max(r.Replicas, 1), r.KeepLast
	s.Members.nodes[r.Node.Name] = r.Node
	told := map[ident.GroupID]*State{}
	newest := map[ident.GroupID]uint64{} // numbers that stand in objects
	var objects []Object
	for _, t := range r.Told {
		for id := range t.groups {
			told[id] = t
		}
		for _, o := range t.Objects.All() {
			if o.Condemned = false; r.Objects[o.Number] {
				objects = append(objects, o)
			}
			newest[o.Group] = max(newest[o.Group], o.Newest)
			s.Objects.last = max(s.Objects.last, t.Objects.last)
		}
	}
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Compare(a.Number, b.Number) })
	for _, o := range objects {
		if !s.Objects.known.add(o) {
			return nil, fmt.Errorf("%w: object %d, %s, is told of twice", rpc.ErrBadRequest, o.Number, o.ID)
		}
	}
	s.Objects.bucket = r.Bucket
	s.roster = NewestRoster(slices.Concat(r.Told, r.Noted))
	if s.roster.version > 0 && r.Key != (Key{}) { // nodes that join a closed roster accept only keys that it lists
		s.roster = s.roster.With(&SetKeys{Keys: []Key{r.Key}})
	}
	for _, k := range slices.Concat(r.Told, r.Noted) {
		if k.Level() > s.Level() {
			s.upgrade = k.upgrade
		}
	}
	if r.KeepLastSet {
		s.upgrade.Default = Rule{}
	}
	known := describe(told, r.Noted)
	slices.SortFunc(r.Points, func(a, b LeftPoint) int { return cmp.Compare(a.Number, b.Number) })
	for _, p := range r.Points {
		if err := s.left(p, known[p.Group], r); err != nil {
			return nil, err
		}
	}
	for _, g := range s.groups {
		g.finishLeft(known[g.id], newest[g.id])
		if k := known[g.id]; k != nil {
			s.takePins(k, g.id)
		}
	}
	return s, nil
}

// NewestRoster returns the Roster that a recovery from these States goes on with.
func NewestRoster(states []*State) (newest Roster) {
	for _, s := range states {
		if s.roster.version > newest.version {
			newest = s.roster
		}
	}
	return newest
}

// left takes a point, after those before it, whose group known describes, if it is not nil.
func (s *State) left(p LeftPoint, known *State, r *Remnant) error {
	c, err := chain.DecodeCommit([]byte(p.Commit))
	if err != nil || c.Group != p.Group {
		return fmt.Errorf("%w: commit of point %d of group %s: %v", rpc.ErrBadRequest, p.Number, p.Group, err)
	}
	g := s.groups[p.Group]
	if g == nil {
		g = newGroup(p.Group, "", 0, []string{r.Node.Name})
		g.term = 1 << generationShift
		if known != nil {
			old := known.groups[p.Group]
			g.name, g.keepLast, g.gateway, g.gatewayName = old.name, old.keepLast, old.gateway, old.gatewayName
			g.origin, g.lock, g.shifts = old.origin, old.lock.anew(), slices.Clip(old.shifts)
			g.owners = old.owners.kept()
			g.term += old.term >> generationShift << generationShift
			if rule, ok := known.rules[p.Group]; ok {
				s.rules[p.Group] = rule
			}
			if q := known.quotas[p.Group]; q > 0 {
				s.quotas[p.Group] = q
			}
		}
		s.groups[p.Group] = g
	}
	g.numbers = p.Number - 1
	g.append(c, p.Commit, s.nextTime(g, c.Time))
	return nil
}

// finishLeft gives the points the names that they are known to have, and lets no number be given again: newest is the highest in the
// group's objects.
func (g *group) finishLeft(known *State, newest uint64) {
	g.assigned = g.numbers
	if known != nil {
		old := known.groups[g.id]
		names := cloneMap(old.names)
		for number, name := range g.names {
			if number > old.numbers {
				names[number] = name
			}
		}
		there := map[uint64]bool{}
		g.tree.Scan(func(p stored) bool {
			there[p.number()] = true
			return true
		})
		for number := range names {
			if !there[number] {
				delete(names, number)
			}
		}
		g.names = names
		g.lock.points = slices.DeleteFunc(g.lock.points, func(p lockedPoint) bool { return !there[p.number] })
		g.numbers = max(g.numbers, old.numbers)
	}
	g.numbers = max(g.numbers, newest)
	if g.owners.cutOver == g.numbers { // a cutover stands while no number is given after it
		g.owners.cutOver += numbersLost
	}
	g.numbers += numbersLost
	g.released = g.numbers
}

// numbersLost is more points than can have been committed and lost since the last one that is left was: their numbers may stand in
// objects and packs.
const numbersLost = 1 << 20
