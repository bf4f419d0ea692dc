package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// ExtractGroup returns a State with just one group, its objects, and the given objects of other
// groups. A snapshot of that State is enough to recover the group if the rest of the cluster is
// lost.
func (s *State) ExtractGroup(id ident.GroupID, foreign ...uint32) (*State, error) {
	g := s.groups[id]
	if g == nil {
		return nil, fmt.Errorf("%w: group %s", rpc.ErrUnknown, id)
	}

	c := New()
	c.cluster, c.Members.replicas, c.keepLast = s.cluster, s.Members.replicas, s.keepLast
	c.upgrade, c.roster, c.minimum, c.defaults = s.upgrade, s.roster, s.minimum, s.defaults
	c.groups[id] = g.clone()
	c.groups[id].lock = g.lock.restarted()
	c.takePins(s, id)

	if b, ok := s.ballots[g.gatewayName]; ok {
		c.ballots[g.gatewayName] = b
	}
	if r, ok := s.rules[id]; ok {
		c.rules[id] = r
	}
	if q := s.quotas[id]; q > 0 {
		c.quotas[id] = q
	}

	c.Objects.bucket, c.Objects.last = s.Objects.bucket, s.Objects.last|lastRounding
	objects := s.Objects.Of(id)
	for _, number := range foreign {
		o, ok := s.Objects.ByNumber(number)
		if !ok {
			return nil, fmt.Errorf("%w: object %d, to which group %s refers", rpc.ErrUnknown, number, id)
		}
		objects = append(objects, o)
	}

	slices.SortFunc(objects, byNumber)
	for _, o := range objects {
		c.Objects.known.add(o)
	}

	return c, nil
}

func byNumber(a, b Object) int { return cmp.Compare(a.Number, b.Number) }

// lastRounding rounds up the last object number, so that the result of ExtractGroup does not change
// whenever another group adds an object.
const lastRounding = 1<<16 - 1

// generationShift selects the upper half of a session term, which counts how often the group was
// recovered from a lost cluster. As a result no term is reused, and gateways with a session from
// before a recovery are told to open a new one.
const generationShift = 32

// staleTerm returns the error for a session whose term is below the group's. rpc.ErrBadRequest
// makes the gateway open a new session. rpc.ErrStaleTerm means that another gateway has opened one.
func (g *group) staleTerm(term uint64) error {
	if term>>generationShift < g.term>>generationShift {
		return fmt.Errorf("%w: session %d of group %s was opened before the cluster was recovered: open another", rpc.ErrBadRequest, term, g.id)
	}
	return fmt.Errorf("%w: term is %d, session has %d", rpc.ErrStaleTerm, g.term, term)
}

// RecoveryInput holds the surviving data of a cluster whose Raft state is lost. It is the input for
// building a new State.
type RecoveryInput struct {
	Cluster   ident.ClusterID
	Node      Node             // the only member
	Key       Key              // the key of the node's certificate
	Bucket    ident.UUID       // zero if there is no bucket
	Replicas  uint32           // replicas per group, once there are enough nodes again
	KeepLast  uint32           // number of unnamed points that new groups keep
	Manifests []*State         // results of ExtractGroup, at most one per group
	Saved     []*State         // results of GroupMetadata, or complete States; each may be newer than Manifests for a group
	Points    []SurvivingPoint // the points that the node has
	Objects   map[uint32]bool  // numbers of the objects in the bucket that are still needed

	Unlisted   []Object // needed objects that Manifests may not list
	LastObject uint32   // new objects get higher numbers

	Dropped map[ident.GroupID]uint64 // for each group that loses retained points, the highest point number that it is known to have used
	Earlier []*State                 // the states from before earlier recoveries that dropped points; they name the points that are back

	KeepLastSet bool // KeepLast was set explicitly and overrides the cluster's previous default rule
}

// SurvivingPoint is a point that the node stores, although some of its blocks may be lost.
type SurvivingPoint struct {
	Group  ident.GroupID
	Number uint64
	Commit string // canonical encoding
}

// State builds the State of the recovered cluster. Points keep their numbers, and no number is
// reused. A group whose retention rule is in neither Manifests nor Saved keeps every point until it
// is given a rule. Locks restart with their full duration. There are no sessions, and no standby
// disks, because the disks may hold points that were lost.
func (r *RecoveryInput) State() (*State, error) {
	s := New()
	s.cluster, s.Members.replicas, s.keepLast = r.Cluster, max(r.Replicas, 1), r.KeepLast
	s.Members.nodes[r.Node.Name] = r.Node
	told := map[ident.GroupID]*State{}
	newest := map[ident.GroupID]uint64{} // per group, the highest point number in any object
	objects := slices.Clone(r.Unlisted)
	s.Objects.last = r.LastObject

	for _, t := range r.Manifests {
		for id := range t.groups {
			told[id] = t
		}
		for _, o := range t.Objects.All() {
			if r.Objects[o.Number] {
				objects = append(objects, o)
			}
			newest[o.Group] = max(newest[o.Group], o.Newest)
			s.Objects.last = max(s.Objects.last, t.Objects.last)
		}
	}

	s.Objects.bucket, s.Plans = r.Bucket, newestPlans(r.Saved)
	s.ballots = newestBallots(slices.Concat(r.Manifests, r.Saved))
	s.roster = NewestRoster(slices.Concat(r.Manifests, r.Saved))

	if s.roster.version > 0 && r.Key != (Key{}) { // nodes that join a closed roster accept only keys that it lists
		s.roster = s.roster.With(&SetKeys{Keys: []Key{r.Key}})
	}

	for _, k := range slices.Concat(r.Manifests, r.Saved) {
		if k.defaults.version > s.defaults.version {
			s.defaults = k.defaults
		}
		if k.Level() > s.Level() {
			s.upgrade = k.upgrade
		}
	}

	if r.KeepLastSet {
		s.upgrade.Default, s.defaults.HasRule = Rule{}, false
	}

	known := describe(told, r.Saved)
	slices.SortFunc(r.Points, func(a, b SurvivingPoint) int { return cmp.Compare(a.Number, b.Number) })
	for _, saved := range r.Saved {
		maps.Copy(s.deleted, saved.deleted)
		maps.Copy(s.lastOwners, saved.lastOwners)
	}

	for _, p := range r.Points {
		if s.Deleted(p.Group) {
			continue
		}
		if err := s.addSurvivingPoint(p, known[p.Group], r); err != nil {
			return nil, err
		}
	}

	for id := range r.Dropped {
		if s.groups[id] == nil { // a new group would reuse the numbers of the dropped points, which could then never come back
			s.recoverGroup(id, known[id], r)
		}
	}

	for _, g := range s.groups {
		g.finishRecovery(known[g.id], max(newest[g.id], r.Dropped[g.id]))
		g.restoreNames(r.Earlier)
		if k := known[g.id]; k != nil {
			s.takePins(k, g.id)
		}
	}

	s.recoverMinimum(slices.Concat(r.Manifests, r.Saved))
	s.recoverInventory(slices.Concat(r.Manifests, r.Saved))
	return s, s.recoverObjects(objects)
}

// recoverObjects adds the objects that the manifests list. Several groups may list the same one. An
// object stays condemned only if its own group is gone, because no replica of that group is left to
// condemn it again.
func (s *State) recoverObjects(objects []Object) error {
	slices.SortFunc(objects, byNumber)
	for _, o := range objects {
		o.Condemned = o.Condemned && s.groups[o.Group] == nil || s.Deleted(o.Group)
		if known := s.Objects.known.numbered(o.Number); known != nil && known.id == o.ID {
			known.condemned = known.condemned || o.Condemned
		} else if !s.Objects.known.add(o) {
			return fmt.Errorf("%w: object %d, %s, is listed twice", rpc.ErrBadRequest, o.Number, o.ID)
		}
	}
	return nil
}

// NewestRoster returns the Roster with the highest version among states, which is the one that a
// recovery uses.
func NewestRoster(states []*State) (newest Roster) {
	for _, s := range states {
		if s.roster.version > newest.version {
			newest = s.roster
		}
	}
	return newest
}

// addSurvivingPoint adds a surviving point to s. Points must be added in ascending order. known
// holds the metadata of the point's group, or is nil.
func (s *State) addSurvivingPoint(p SurvivingPoint, known *State, r *RecoveryInput) error {
	c, err := chain.DecodeCommit([]byte(p.Commit))
	if err != nil || c.Group != p.Group {
		return fmt.Errorf("%w: commit of point %d of group %s: %v", rpc.ErrBadRequest, p.Number, p.Group, err)
	}
	g := s.groups[p.Group]
	if g == nil {
		g = s.recoverGroup(p.Group, known, r)
	}
	g.numbers = p.Number - 1
	g.append(c, p.Commit, s.nextTime(g, c.Time))
	return nil
}

// recoverGroup adds a group without points to s. known holds its metadata, or is nil.
func (s *State) recoverGroup(id ident.GroupID, known *State, r *RecoveryInput) *group {
	g := newGroup(id, "", 0, []string{r.Node.Name})
	g.term = 1 << generationShift

	if known != nil {
		old := known.groups[id]
		g.name, g.keepLast, g.gateway, g.gatewayName = old.name, old.keepLast, old.gateway, old.gatewayName
		g.origin, g.lock, g.shifts = old.origin, old.lock.restarted(), slices.Clip(old.shifts)
		g.owners, g.machines = old.owners.kept(), old.machines
		g.journal = old.journal
		g.term += old.term >> generationShift << generationShift

		if rule, ok := known.rules[id]; ok {
			s.rules[id] = rule
		}
		if q := known.quotas[id]; q > 0 {
			s.quotas[id] = q
		}
	}

	s.groups[id] = g
	return g
}

// finishRecovery restores the known names of the surviving points, and advances the group's counter
// so that no point number is reused. newest is the highest point number in the group's objects.
func (g *group) finishRecovery(known *State, newest uint64) {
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
		g.tree.Scan(func(p packedPoint) bool {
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
		g.assembled = slices.DeleteFunc(slices.Clone(old.assembled), func(p assembledPoint) bool { return !there[p.number] })
		g.numbers = max(g.numbers, old.numbers)
	}

	g.numbers = max(g.numbers, newest)
	if g.owners.cutOver == g.numbers { // a cutover is in effect only while cutOver equals numbers
		g.owners.cutOver += numbersLost
	}

	g.numbers += numbersLost
	g.released = g.numbers
}

// numbersLost is the gap that a recovery leaves in the point numbers. It exceeds the number of
// points that can have been lost after the last surviving one. Objects and packs may still contain
// the numbers of those points.
const numbersLost = 1 << 20
