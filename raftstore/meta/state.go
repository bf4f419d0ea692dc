package meta

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// State is what the cluster agrees on. Each part is asked about its own matter; the State has the groups, and the rules that concern
// several parts. Only Apply changes anything.
//
// It is not safe for concurrent use: its owner lets one command in at a time and keeps readers out meanwhile. But for the parts, nothing
// that its methods return changes later.
type State struct {
	Members Members
	Disks   Disks
	Pins    Pins
	Tokens  Tokens
	Packs   WirePacks
	Objects Objects
	roster  Roster

	cluster  ident.ClusterID
	upgrade  Upgrade // the level, and the default rule, that upgrades have led to
	keepLast uint32  // for new groups
	groups   map[ident.GroupID]*group
	rules    map[ident.GroupID]Rule   // rules with a calendar; others are keepLast of their group
	quotas   map[ident.GroupID]uint64 // bytes; none is 0
	deleted  map[ident.GroupID]string // see deletedGroup

	described uint64 // see Descriptions; not part of a snapshot
}

// Result is the outcome of a command. Err is nil when the State took it; the other fields belong to the commands that
// say so.
type Result struct {
	Err       error
	Term      uint64          // OpenSession
	Point     Entry           // Commit: the point, new or made by the same commit before
	Repeat    bool            // Commit: the point was there already
	Commit    *chain.Commit   // Commit: what a new point was made by
	Forgotten []Forgotten     // points that are not kept any more
	Freed     []pack.ID       // packs that no node needs any more
	Changed   []ident.GroupID // groups whose kept points or replicas are others now; Commit leaves it empty
	Disks     bool            // disks were added or removed
	Object    Object          // AddObject: the object, new or added before
	Marked    []uint32        // MarkObjects: objects that may be condemned, spared or gone now
	Banned    []pack.ID       // BanObjects: those that will not be added
}

// Forgotten names points of a group by number.
type Forgotten struct {
	Group   ident.GroupID
	Numbers []uint64
}

// New returns the State of a cluster that is not founded yet.
func New() *State { return new(State).Clone() } // a clone has all of its maps

// Apply carries out the command encoded in b, which stands at a log index. An error that is ErrBadEncoding means that
// this build does not know the command: the State lags from here on and must not be used further.
func (s *State) Apply(index uint64, b []byte) Result {
	cmd, err := Decode(b)
	if err != nil {
		return Result{Err: err}
	}
	r := cmd.apply(s, index)
	s.Packs.deletions.note(index, r.Freed)
	return r
}

// Clone returns a copy that later commands to s do not change. It shares what is immutable, so that it is cheap.
func (s *State) Clone() *State {
	c := *s
	c.Members.nodes = cloneMap(s.Members.nodes)
	c.Disks.byID = cloneMap(s.Disks.byID)
	c.Pins.byID = cloneMap(s.Pins.byID)
	c.deleted = cloneMap(s.deleted)
	c.rules = cloneMap(s.rules)
	c.quotas = cloneMap(s.quotas)
	c.Tokens.byHash = cloneMap(s.Tokens.byHash)
	c.Packs.refs = cloneMap(s.Packs.refs)
	c.Packs.deletions = s.Packs.deletions.clone()
	c.Objects = s.Objects.clone()
	c.groups = make(map[ident.GroupID]*group, len(s.groups))
	for id, g := range s.groups {
		c.groups[id] = g.clone()
	}
	return &c
}

func cloneMap[K comparable, V any](m map[K]V) map[K]V {
	c := make(map[K]V, len(m))
	for k, v := range m {
		c[k] = v
	}
	return c
}

// Cluster returns the cluster's ID, zero while it is not founded.
func (s *State) Cluster() ident.ClusterID { return s.cluster }

func sorted[K comparable, V any](m map[K]V, by func(a, b V) int) []V {
	l := make([]V, 0, len(m))
	for _, v := range m {
		l = append(l, v)
	}
	slices.SortFunc(l, by)
	return l
}

func (s *State) group(id ident.GroupID) (*group, error) {
	if g := s.groups[id]; g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("%w: group %s", rpc.ErrUnknown, id)
}
