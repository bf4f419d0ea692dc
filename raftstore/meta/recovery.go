package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// ExtractGroup returns a State with just one group, its objects, and the given objects of other
// groups. A snapshot of that State is enough to recover the group if the rest of the cluster is
// lost.
func (s *State) ExtractGroup(groupID ident.GroupID, foreign ...uint32) (*State, error) {
	source := s.groups[groupID]
	if source == nil {
		return nil, fmt.Errorf("%w: group %s", rpc.ErrUnknown, groupID)
	}

	extract := New()
	extract.cluster = s.cluster
	extract.Members.replicas = s.Members.replicas
	extract.keepLast = s.keepLast
	extract.upgrade = s.upgrade
	extract.leafKey = s.leafKey
	extract.roster = s.roster
	extract.minimum = s.minimum
	extract.defaults = s.defaults
	extract.groups[groupID] = source.clone()
	extract.groups[groupID].lock = source.lock.restarted()
	extract.takePins(s, groupID)

	// The State keeps these settings outside the group's own record.
	if b, ok := s.ballots[source.gatewayName]; ok {
		extract.ballots[source.gatewayName] = b
	}
	if r, ok := s.rules[groupID]; ok {
		extract.rules[groupID] = r
	}
	if q := s.quotas[groupID]; q > 0 {
		extract.quotas[groupID] = q
	}

	// The group's points may refer to blocks in the objects of other groups.
	extract.Objects.bucket = s.Objects.bucket
	extract.Objects.last = s.Objects.last | lastRounding
	objects := s.Objects.Of(groupID)
	for _, number := range foreign {
		o, ok := s.Objects.ByNumber(number)
		if !ok {
			return nil, fmt.Errorf("%w: object %d, to which group %s refers", rpc.ErrUnknown, number, groupID)
		}
		objects = append(objects, o)
	}

	slices.SortFunc(objects, byNumber)
	for _, o := range objects {
		extract.Objects.known.add(o)
	}

	return extract, nil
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
		return fmt.Errorf("%w: session %d of group %s was opened before the cluster was recovered: open another",
			rpc.ErrBadRequest, term, g.id)
	}
	return fmt.Errorf("%w: term is %d, session has %d", rpc.ErrStaleTerm, g.term, term)
}

// RecoveryInput holds the surviving data of a cluster whose Raft state is lost. It is the input for
// building a new State.
type RecoveryInput struct {
	Cluster  ident.ClusterID
	Node     Node             // the only member
	Key      Key              // the key of the node's certificate
	Bucket   ident.UUID       // zero if there is no bucket
	Replicas uint32           // replicas per group, once there are enough nodes again
	KeepLast uint32           // number of unnamed points that new groups keep
	Points   []SurvivingPoint // the points that the node has
	Objects  map[uint32]bool  // numbers of the objects in the bucket that are still needed

	// Manifests are results of ExtractGroup, at most one per group.
	Manifests []*State

	// Saved are results of GroupMetadata, or complete States. Each may be newer than Manifests for
	// a group.
	Saved []*State

	Unlisted   []Object // needed objects that Manifests may not list
	LastObject uint32   // new objects get higher numbers

	// Dropped has, for each group that loses retained points, the highest point number that the
	// group is known to have used.
	Dropped map[ident.GroupID]uint64

	// Earlier are the states from before earlier recoveries that dropped points. They name the
	// points that are back.
	Earlier []*State

	// LeafKey is a key that was found elsewhere, such as in a dropped point. The cluster gets it
	// unless Saved, Manifests or Points have one.
	LeafKey leaf.Key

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
	state := New()
	state.cluster = r.Cluster
	state.keepLast = r.KeepLast
	state.Members.replicas = max(r.Replicas, 1)
	state.Members.nodes[r.Node.Name] = r.Node

	listed := r.readManifests()
	state.Objects.bucket = r.Bucket
	state.Objects.last = listed.lastObject

	sources := slices.Concat(r.Manifests, r.Saved)
	state.recoverSettings(r, sources)
	if err := state.recoverGroups(r, listed); err != nil {
		return nil, err
	}

	// These steps depend on which groups have survived.
	state.adoptLeafKey(r.LeafKey)
	state.recoverMinimum(sources)
	state.recoverInventory(sources)
	return state, state.recoverObjects(listed.objects)
}

// manifestSummary is what a recovery takes from the manifests in the bucket.
type manifestSummary struct {
	byGroup    map[ident.GroupID]*State
	newest     map[ident.GroupID]uint64 // the highest point number in any object of the group
	objects    []Object                 // those that are still needed, including the unlisted ones
	lastObject uint32                   // new objects get higher numbers
}

func (r *RecoveryInput) readManifests() manifestSummary {
	listed := manifestSummary{
		byGroup:    map[ident.GroupID]*State{},
		newest:     map[ident.GroupID]uint64{},
		objects:    slices.Clone(r.Unlisted),
		lastObject: r.LastObject,
	}

	for _, manifest := range r.Manifests {
		for id := range manifest.groups {
			listed.byGroup[id] = manifest
		}

		// An object that is no longer needed still shows which numbers have been used.
		for _, object := range manifest.Objects.All() {
			if r.Objects[object.Number] {
				listed.objects = append(listed.objects, object)
			}
			listed.newest[object.Group] = max(listed.newest[object.Group], object.Newest)
			listed.lastObject = max(listed.lastObject, manifest.Objects.last)
		}
	}

	return listed
}

// recoverSettings sets what applies to the whole cluster. The sources were saved at different
// times, so each setting comes from the one that has its newest version.
func (s *State) recoverSettings(input *RecoveryInput, sources []*State) {
	s.Plans = newestPlans(input.Saved)
	s.ballots = newestBallots(sources)

	// Nodes that join a closed roster accept only the keys that it lists, so it must list this
	// node's.
	s.roster = NewestRoster(sources)
	if s.roster.version > 0 && input.Key != (Key{}) {
		s.roster = s.roster.With(&SetKeys{Keys: []Key{input.Key}})
	}

	for _, source := range sources {
		if source.defaults.version > s.defaults.version {
			s.defaults = source.defaults
		}
		if source.Level() > s.Level() {
			s.upgrade = source.upgrade
		}
	}

	for _, source := range slices.Concat(input.Saved, input.Manifests) {
		s.adoptLeafKey(source.leafKey)
	}

	// A default rule would take precedence over the number that the operator has given.
	if input.KeepLastSet {
		s.upgrade.Default = Rule{}
		s.defaults.HasRule = false
	}
}

// recoverGroups adds the groups that have surviving or dropped points.
func (s *State) recoverGroups(input *RecoveryInput, listed manifestSummary) error {
	known := describe(listed.byGroup, input.Saved)
	for _, saved := range input.Saved {
		maps.Copy(s.deleted, saved.deleted)
	}

	// The node may still store points of a deleted group, which must not bring the group back.
	slices.SortFunc(input.Points, func(a, b SurvivingPoint) int { return cmp.Compare(a.Number, b.Number) })
	for _, point := range input.Points {
		if s.Deleted(point.Group) {
			continue
		}
		if err := s.addSurvivingPoint(point, known[point.Group], input); err != nil {
			return err
		}
	}

	// A group that has lost all of its points is kept too. A new group would reuse the numbers of
	// the dropped points, which could then never come back.
	for id := range input.Dropped {
		if s.groups[id] == nil {
			s.recoverGroup(id, known[id], input)
		}
	}

	// Names, locks and pins are restored last, because only those of surviving points are kept.
	for _, g := range s.groups {
		g.finishRecovery(known[g.id], max(listed.newest[g.id], input.Dropped[g.id]))
		g.restoreNames(input.Earlier)
		if source := known[g.id]; source != nil {
			s.takePins(source, g.id)
		}
	}
	return nil
}

// recoverObjects adds the objects that the manifests list. Several groups may list the same one. An
// object stays condemned only if its own group is gone, because no replica of that group is left to
// condemn it again.
func (s *State) recoverObjects(objects []Object) error {
	slices.SortFunc(objects, byNumber)
	for _, o := range objects {
		abandoned := o.Condemned && s.groups[o.Group] == nil
		o.Condemned = abandoned || s.Deleted(o.Group)

		// A second listing of the same object is merged. Any other collision is an error.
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
func (s *State) addSurvivingPoint(point SurvivingPoint, known *State, input *RecoveryInput) error {
	commit, err := chain.DecodeCommit([]byte(point.Commit))
	if err != nil || commit.Group != point.Group {
		return fmt.Errorf("%w: commit of point %d of group %s: %v", rpc.ErrBadRequest, point.Number, point.Group, err)
	}

	g := s.groups[point.Group]
	if g == nil {
		g = s.recoverGroup(point.Group, known, input)
	}

	s.adoptLeafKey(commit.Key())

	// append assigns the next number, and the point must keep its own.
	g.numbers = point.Number - 1
	g.append(commit, point.Commit, s.nextTime(g, commit.Time))
	return nil
}

// recoverGroup adds a group without points to s. known holds its metadata, or is nil.
func (s *State) recoverGroup(groupID ident.GroupID, known *State, input *RecoveryInput) *group {
	recovered := newGroup(groupID, "", 0, []string{input.Node.Name})
	recovered.term = 1 << generationShift

	if known != nil {
		old := known.groups[groupID]
		recovered.name = old.name
		recovered.keepLast = old.keepLast
		recovered.gateway = old.gateway
		recovered.gatewayName = old.gatewayName
		recovered.origin = old.origin
		recovered.lock = old.lock.restarted()
		recovered.shifts = slices.Clip(old.shifts)
		recovered.owners = old.owners.kept()
		recovered.machines = old.machines
		recovered.journal = old.journal

		// The term begins the generation after the last known one, so it exceeds every earlier
		// term.
		recovered.term += old.term >> generationShift << generationShift

		if rule, ok := known.rules[groupID]; ok {
			s.rules[groupID] = rule
		}
		if q := known.quotas[groupID]; q > 0 {
			s.quotas[groupID] = q
		}
	}

	s.groups[groupID] = recovered
	return recovered
}

// finishRecovery restores the known names of the surviving points, and advances the group's counter
// so that no point number is reused. newest is the highest point number in the group's objects.
func (g *group) finishRecovery(known *State, newest uint64) {
	g.assigned = g.numbers

	// The metadata and the objects may know of later points than the node has.
	if known != nil {
		old := known.groups[g.id]
		g.recoverPointMetadata(old)
		g.numbers = max(g.numbers, old.numbers)
	}
	g.numbers = max(g.numbers, newest)

	// A cutover is in effect only while cutOver equals numbers, so it must move with them.
	if g.owners.cutOver == g.numbers {
		g.owners.cutOver += numbersLost
	}
	g.numbers += numbersLost

	// The node stores the surviving points, so none of them needs its wire packs.
	g.released = g.numbers
}

// recoverPointMetadata restores the names, locks and assembly records of the surviving points from
// old, the group's last known record.
func (g *group) recoverPointMetadata(old *group) {
	// A name may have been changed or removed since the commit, so the record decides for the
	// points that it knows. A later point has the name from its commit.
	names := cloneMap(old.names)
	for number, name := range g.names {
		if number > old.numbers {
			names[number] = name
		}
	}

	survives := map[uint64]bool{}
	for p := range g.tree.All() {
		survives[p.number()] = true
	}

	for number := range names {
		if !survives[number] {
			delete(names, number)
		}
	}

	g.names = names
	g.lock.points = slices.DeleteFunc(g.lock.points, func(p lockedPoint) bool { return !survives[p.number] })
	g.assembled = slices.DeleteFunc(slices.Clone(old.assembled), func(p assembledPoint) bool {
		return !survives[p.number]
	})
}

// numbersLost is the gap that a recovery leaves in the point numbers. It exceeds the number of
// points that can have been lost after the last surviving one. Objects and packs may still contain
// the numbers of those points.
const numbersLost = 1 << 20
