package recovery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
)

// Dropped describes the retained points of one group that a recovery cannot keep.
type Dropped struct {
	Group     ident.GroupID
	GroupName string   // "" if it is unknown
	Points    int      // 0 if the number is unknown, because the group's manifest is lost
	Snapshots []string // the names among them, sorted

	newest uint64 // the highest point number that is known to be affected
}

// pointSet holds point numbers by group, each with the point's name if it is known to have one.
type pointSet map[ident.GroupID]map[uint64]string

func (s pointSet) add(g ident.GroupID, number uint64, name string) {
	if s[g] == nil {
		s[g] = map[uint64]string{}
	}
	s[g][number] = cmp.Or(name, s[g][number])
}

func (s pointSet) has(g ident.GroupID, number uint64) bool {
	_, ok := s[g][number]
	return ok
}

// pointsOf returns the points of an index, and each group's newest. c may be nil.
func pointsOf(c *index.Contents) (all pointSet, newest map[ident.GroupID]uint64) {
	all, newest = pointSet{}, map[ident.GroupID]uint64{}
	if c != nil {
		for _, p := range c.Points {
			all.add(p.Group, p.Number, "")
			newest[p.Group] = max(newest[p.Group], p.Number)
		}
	}
	return all, newest
}

// evidence is everything that says which points are retained.
type evidence struct {
	saved     []*meta.State
	manifests *manifests
	objects   *objectTable
	intact    *index.Contents  // the node's index; nil if it is lost
	rebuild   *replica.Rebuild // nil if no rebuild was needed
}

// leafKey returns a key that any point has had, even one that is dropped, or the zero Key.
func (e *evidence) leafKey() leaf.Key {
	if e.intact != nil && len(e.intact.LeafKeys) > 0 {
		return e.intact.LeafKeys[0]
	}
	if e.rebuild != nil && len(e.rebuild.Contents.LeafKeys) > 0 {
		return e.rebuild.Contents.LeafKeys[0]
	}
	return leaf.Key{}
}

// retained returns the points that a recovery must keep.
func (e *evidence) retained() pointSet {
	points, newestIndexed := pointsOf(e.intact)
	saved, latest := meta.RetainedPoints(e.saved), meta.RetainedPoints(slices.Concat(e.manifests.states, e.saved))
	add := func(g ident.GroupID, number uint64) {
		// The states may be older than an intact index, which lacks the points that have expired
		// since.
		if name := latest[g].Points[number]; name != "" || number > newestIndexed[g] {
			points.add(g, number, name)
		}
	}

	for g, r := range saved {
		for number := range r.Points {
			add(g, number)
		}
	}

	if e.rebuild == nil {
		return points
	}

	for _, p := range e.rebuild.Contents.Points {
		if e.manifests.retain(p.Point) {
			add(p.Group, p.Number)
		}
	}

	_, newestRebuilt := pointsOf(e.rebuild.Contents)
	for _, p := range e.rebuild.Left {
		g := p.Point.Group
		mayBeRetained := p.Number > newestRebuilt[g] || e.rebuild.UnknownLoss && !saved[g].Complete
		if e.manifests.retain(p.Point) || e.intact == nil && mayBeRetained {
			add(g, p.Number)
		}
	}

	return points
}

// droppedBy returns the retained points that an index lacks, and a count by which two such results
// can be compared.
func (e *evidence) droppedBy(c *index.Contents) (list []Dropped, count int) {
	have, _ := pointsOf(c)
	byGroup := e.withoutManifest(have)
	for g, points := range e.retained() {
		for number, name := range points {
			if have.has(g, number) {
				continue
			}
			d := byGroup[g]
			d.Points, d.newest = d.Points+1, max(d.newest, number)
			if name != "" {
				d.Snapshots = append(d.Snapshots, name)
			}
			byGroup[g] = d
		}
	}

	for g, d := range byGroup {
		if e.purged(g) {
			continue
		}
		d.Group = g
		for _, s := range slices.Concat(e.manifests.states, e.saved) {
			d.GroupName = cmp.Or(groupIn(s, g).Name, d.GroupName)
		}
		slices.Sort(d.Snapshots)
		list, count = append(list, d), count+max(d.Points, 1)
	}

	slices.SortFunc(list, func(a, b Dropped) int { return slices.Compare(a.Group.UUID[:], b.Group.UUID[:]) })
	return list, count
}

// withoutManifest returns the groups of which the bucket has objects or parts of a manifest,
// although no point is left.
func (e *evidence) withoutManifest(have pointSet) map[ident.GroupID]Dropped {
	groups := map[ident.GroupID]Dropped{}
	for g := range e.manifests.unreadable {
		groups[g] = Dropped{}
	}
	for _, o := range e.objects.unlisted {
		groups[o.Group] = Dropped{newest: max(groups[o.Group].newest, o.Newest)}
	}
	maps.DeleteFunc(groups, func(g ident.GroupID, _ Dropped) bool { return len(have[g]) > 0 })
	return groups
}

func (e *evidence) purged(g ident.GroupID) bool {
	return slices.ContainsFunc(e.saved, func(s *meta.State) bool { return s.Deleted(g) })
}

// bucketMayHaveMore reports whether a manifest may have a point that the intact index lacks.
func (e *evidence) bucketMayHaveMore() bool {
	have, _ := pointsOf(e.intact)
	for _, s := range slices.Concat(e.manifests.states, e.manifests.earlier) {
		for _, g := range s.Groups() {
			if !e.purged(g.ID) && slices.ContainsFunc(s.PointsOf(g.ID).List(0), func(p meta.Entry) bool { return !have.has(g.ID, p.Number) }) {
				return true
			}
		}
	}
	return false
}
