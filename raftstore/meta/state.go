package meta

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// State is the replicated state of the cluster. Each exported field answers queries on its own
// topic. State itself holds the groups and enforces the rules that span several fields. Only Apply
// modifies it.
//
// A State is not safe for concurrent use: its owner must apply one command at a time and exclude
// readers meanwhile. Except for those parts of the State itself, values returned by its methods do
// not change afterwards.
type State struct {
	Members Members
	Disks   Disks
	Pins    Pins
	Plans   Plans
	Tokens  Tokens
	Packs   WirePacks
	Objects Objects
	roster  Roster

	cluster  ident.ClusterID
	upgrade  Upgrade // the current feature level and default rule
	keepLast uint32  // for new groups
	leafKey  leaf.Key
	minimum  minimumRetention
	defaults storedDefaults
	groups   map[ident.GroupID]*group
	rules    map[ident.GroupID]Rule   // only rules with calendar units; the others are in group.keepLast
	quotas   map[ident.GroupID]uint64 // in bytes; no entry is 0
	deleted  map[ident.GroupID]string // see deletedGroup
	ballots  map[string]Ballot        // by gateway name
	hosts    map[Subject]hostEntry

	metadataVersion uint64 // see MetadataVersion; not part of a snapshot
}

// Result is the outcome of a command. Err is nil if the command was accepted. The other fields are
// set only by the commands that they apply to.
type Result struct {
	Err       error
	Ballot    Ballot          // Vote
	Term      uint64          // OpenSession
	Point     Entry           // Commit: the new point, or the existing one if the commit is a repeat
	Repeat    bool            // Commit: the point already existed
	Commit    *chain.Commit   // Commit: the decoded commit of a new point
	Forgotten []Forgotten     // points that were deleted
	Freed     []pack.ID       // packs that no node needs any more
	Changed   []ident.GroupID // groups whose kept points or replicas changed; Commit leaves it empty
	Disks     bool            // disks were added or removed
	Object    Object          // AddObject: the object, new or added before
	Marked    []uint32        // MarkObjects: objects that may have been condemned, spared or dropped
	Banned    []pack.ID       // BanObjects: objects that can no longer be added

	FirstWrite FirstWrite // Commit: set from the Raft entry, and not by Apply
}

// Forgotten lists the deleted points of a group by number.
type Forgotten struct {
	Group   ident.GroupID
	Numbers []uint64

	ByRequest bool // they were deleted explicitly, and not by retention
}

// New returns the State of an uninitialized cluster.
func New() *State { return new(State).Clone() } // Clone allocates all the maps

// Apply executes the encoded command b, which is at the given log index. If the error is
// ErrBadEncoding, this build does not know the command. The State has then fallen behind the log
// and must no longer be used.
func (s *State) Apply(index uint64, b []byte) Result {
	cmd, err := Decode(b)
	if err != nil {
		return Result{Err: err}
	}
	r := cmd.apply(s, index)
	s.Packs.deletions.note(index, r.Freed)
	return r
}

// Clone returns a copy that is unaffected by later commands applied to s. It is cheap, because
// immutable data is shared.
func (s *State) Clone() *State {
	c := *s
	c.Members.nodes = cloneMap(s.Members.nodes)
	c.Members.preferred = maps.Clone(s.Members.preferred)
	c.Disks.byID = cloneMap(s.Disks.byID)
	c.Pins.byID = cloneMap(s.Pins.byID)
	c.deleted = cloneMap(s.deleted)
	c.ballots = cloneMap(s.ballots)
	c.hosts = cloneMap(s.hosts)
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

// Cluster returns the cluster's ID, or zero if the cluster is not initialized.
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
