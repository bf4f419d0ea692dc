package meta

import (
	"bytes"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Version is the first byte of an encoded command; the second is its kind.
const Version = 1

// Limits on the contents of a command.
const (
	MaxNodes       = 1024
	MaxTextBytes   = 4096
	MaxCommitBytes = 48 << 20
	MaxListItems   = 1 << 20
)

// Kind identifies the type of a command. The values are part of the stored format.
type Kind uint8

const (
	KindInit         Kind = 1
	KindSetNode      Kind = 2
	KindRemoveNode   Kind = 3
	KindOpenSession  Kind = 4
	KindCommit       Kind = 5
	KindNamePoint    Kind = 6
	KindDeletePoints Kind = 7
	KindPrune        Kind = 8
	KindSetRetention Kind = 9
	KindAddDisk      Kind = 10
	KindRemoveDisk   Kind = 11
	KindDropPacks    Kind = 12
	KindAssign       Kind = 13
	KindAddPin       Kind = 32
	KindRemovePin    Kind = 33
	KindSetRule      Kind = 34
	KindAddToken     Kind = 48
	KindUseToken     Kind = 49
	KindRemoveToken  Kind = 50
	KindSetAutopilot Kind = 51
	KindAddObject    Kind = 80
	KindMarkObjects  Kind = 81
	KindBanObjects   Kind = 82
	KindSetQuota     Kind = 96

	KindUpgrade       Kind = 97
	KindAdoptDefault  Kind = 98
	KindShiftedCommit Kind = 99
	KindSetLock       Kind = 100
	KindTick          Kind = 101
	KindSetMinuteRule Kind = 102
	KindSetReplicas   Kind = 103
	KindDeltaCommit   Kind = 104
	KindDeleteGroup   Kind = 105
	KindSetKeys       Kind = 112
	KindSetOwners     Kind = 113
	KindReassignDisks Kind = 120

	KindSetMachine  Kind = 125
	KindChangePlans Kind = 129
	KindVote        Kind = 130

	KindChangeMachine Kind = 140
	KindChangeHost    Kind = 141
	KindPrefer        Kind = 145

	KindSetMinimumRetention Kind = 150
	KindRecordRefusal       Kind = 151
	KindForceDeletePoints   Kind = 152
	KindSetDefaults         Kind = 153
	KindFollowDefault       Kind = 154

	KindSetJournalRule     Kind = 160
	KindSetJournalDefaults Kind = 161
	KindInsertPoint        Kind = 162

	KindSetLeafKey Kind = 170
)

// Command is one change of the State.
type Command interface {
	// Kind returns the byte that identifies the command's type in its encoding.
	Kind() Kind
	code(c *coder)
	apply(s *State, index uint64) Result
}

// Init initializes a new cluster.
type Init struct {
	Cluster  ident.ClusterID
	Replicas uint32 // replicas per group, given enough nodes; at least 1
	KeepLast uint32 // number of unnamed points that a new group keeps; 0 keeps all
}

// SetNode adds a node or changes its address. If a node has the same name but a different ID, it is
// replaced: the machine has come back with an empty disk.
type SetNode struct{ Node Node }

// RemoveNode removes a node. Other nodes take its place in its groups. Its standby disks stay
// registered.
type RemoveNode struct{ Name string }

// OpenSession grants a gateway the next session term of a group. The first session creates the
// group.
type OpenSession struct {
	Group       ident.GroupID
	GroupName   string
	Gateway     ident.UUID
	GatewayName string
	Cluster     ident.ClusterID // the cluster that the gateway expects; zero if it knows none yet
	Takeover    bool            // take the group from another gateway
}

// Commit creates a recovery point. Acks lists the nodes that have the point's packs on stable
// storage.
type Commit struct {
	Group ident.GroupID
	Term  uint64
	Data  []byte // chain.Commit, canonical encoding
	Acks  []Ack
	Masks []uint64 // one per pack; bit i is set if Acks[i] has the pack. A single mask applies to all packs
}

// Ack records that a node had packs on stable storage after it had executed all pack deletions up
// to log index Freed.
type Ack struct {
	Node  string // the node's ID, not its name, so that a new, empty disk does not inherit acknowledgements
	Freed uint64
}

// NamePoint sets or clears the name of a point.
type NamePoint struct {
	Point ident.Point
	Name  string
}

// DeletePoints deletes points, including named ones, at an operator's request.
type DeletePoints struct{ Points []ident.Point }

// Prune is the leader's periodic cleanup. One command covers many groups.
type Prune struct{ Groups []PruneGroup }

// PruneGroup deletes unnamed points of a group by number, and releases the wire packs of all points
// up to a number.
type PruneGroup struct {
	Group   ident.GroupID
	Delete  []uint64
	Release uint64 // highest point number to release; 0 releases nothing
}

// SetRetention sets how many unnamed points a group keeps. Zero keeps all.
type SetRetention struct {
	Group    ident.GroupID
	KeepLast uint32
}

// AddDisk registers a standby disk for a volume.
type AddDisk struct{ Disk Disk }

// RemoveDisk unregisters a standby disk.
type RemoveDisk struct{ ID ident.UUID }

// DropPacks deletes the given packs on all nodes, except those that a point references.
type DropPacks struct{ Packs []pack.ID }

// Assign moves a group to other nodes.
type Assign struct {
	Group  ident.GroupID
	Before []string // must match the group's current replicas
	After  []string
}

func (*Init) Kind() Kind         { return KindInit }
func (*SetNode) Kind() Kind      { return KindSetNode }
func (*RemoveNode) Kind() Kind   { return KindRemoveNode }
func (*OpenSession) Kind() Kind  { return KindOpenSession }
func (*Commit) Kind() Kind       { return KindCommit }
func (*NamePoint) Kind() Kind    { return KindNamePoint }
func (*DeletePoints) Kind() Kind { return KindDeletePoints }
func (*Prune) Kind() Kind        { return KindPrune }
func (*SetRetention) Kind() Kind { return KindSetRetention }
func (*AddDisk) Kind() Kind      { return KindAddDisk }
func (*RemoveDisk) Kind() Kind   { return KindRemoveDisk }
func (*DropPacks) Kind() Kind    { return KindDropPacks }
func (*Assign) Kind() Kind       { return KindAssign }

func newCommand(k Kind) Command {
	switch k {
	case KindSetLeafKey:
		return &SetLeafKey{}
	case KindSetJournalRule:
		return &SetJournalRule{}
	case KindSetJournalDefaults:
		return &SetJournalDefaults{}
	case KindInsertPoint:
		return &InsertPoint{}
	case KindSetDefaults:
		return &SetDefaults{}
	case KindFollowDefault:
		return &FollowDefault{}
	case KindSetMinimumRetention:
		return &SetMinimumRetention{}
	case KindRecordRefusal:
		return &RecordRefusal{}
	case KindForceDeletePoints:
		return &ForceDeletePoints{}
	case KindChangeMachine:
		return &ChangeMachine{}
	case KindPrefer:
		return &Prefer{}
	case KindChangeHost:
		return &ChangeHost{}
	case KindSetMachine:
		return &SetMachine{}
	case KindChangePlans:
		return &ChangePlans{}
	case KindVote:
		return &Vote{}
	case KindInit:
		return &Init{}
	case KindSetNode:
		return &SetNode{}
	case KindRemoveNode:
		return &RemoveNode{}
	case KindOpenSession:
		return &OpenSession{}
	case KindCommit:
		return &Commit{}
	case KindNamePoint:
		return &NamePoint{}
	case KindDeletePoints:
		return &DeletePoints{}
	case KindPrune:
		return &Prune{}
	case KindSetRetention:
		return &SetRetention{}
	case KindAddDisk:
		return &AddDisk{}
	case KindRemoveDisk:
		return &RemoveDisk{}
	case KindDropPacks:
		return &DropPacks{}
	case KindAssign:
		return &Assign{}
	case KindAddPin:
		return &AddPin{}
	case KindRemovePin:
		return &RemovePin{}
	case KindSetRule:
		return &SetRule{}
	case KindAddToken:
		return &AddToken{}
	case KindUseToken:
		return &UseToken{}
	case KindRemoveToken:
		return &RemoveToken{}
	case KindSetAutopilot:
		return &SetAutopilot{}
	case KindAddObject:
		return &AddObject{}
	case KindMarkObjects:
		return &MarkObjects{}
	case KindBanObjects:
		return &BanObjects{}
	case KindSetQuota:
		return &SetQuota{}
	case KindUpgrade:
		return &Upgrade{}
	case KindAdoptDefault:
		return &AdoptDefault{}
	case KindShiftedCommit:
		return &ShiftedCommit{}
	case KindSetLock:
		return &SetLock{}
	case KindTick:
		return &Tick{}
	case KindSetMinuteRule:
		return &SetMinuteRule{}
	case KindSetReplicas:
		return &SetReplicas{}
	case KindDeltaCommit:
		return &DeltaCommit{}
	case KindDeleteGroup:
		return &DeleteGroup{}
	case KindSetKeys:
		return &SetKeys{}
	case KindReassignDisks:
		return &ReassignDisks{}
	case KindSetOwners:
		return &SetOwners{}
	}

	return nil
}

// Encode returns the canonical encoding of cmd.
func Encode(cmd Command) []byte {
	c := &coder{b: []byte{Version, byte(cmd.Kind())}}
	cmd.code(c)
	return c.b
}

// Decode is the inverse of Encode. It returns ErrBadEncoding for anything but the canonical
// encoding of a command. The result does not alias b.
func Decode(b []byte) (Command, error) {
	if len(b) < 2 || b[0] != Version {
		return nil, fmt.Errorf("%w: command %.2x, this build reads version %d", ErrBadEncoding, b[:min(len(b), 2)], Version)
	}

	cmd := newCommand(Kind(b[1]))
	if cmd == nil {
		return nil, fmt.Errorf("%w: unknown kind %d of command", ErrBadEncoding, b[1])
	}

	c := &coder{b: b[2:], reading: true}
	cmd.code(c)
	if c.err != nil {
		return nil, fmt.Errorf("command of kind %d: %w", b[1], c.err)
	}
	if !bytes.Equal(Encode(cmd), b) {
		return nil, fmt.Errorf("%w: command of kind %d is not canonical", ErrBadEncoding, b[1])
	}
	return cmd, nil
}

func (m *Init) code(c *coder) {
	c.fixed(m.Cluster.UUID[:])
	c.uint32(&m.Replicas)
	c.uint32(&m.KeepLast)
}

func (m *SetNode) code(c *coder) { m.Node.code(c) }

func (m *RemoveNode) code(c *coder) { c.text(&m.Name, MaxTextBytes) }

func (m *OpenSession) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.text(&m.GroupName, MaxTextBytes)
	c.fixed(m.Gateway[:])
	c.text(&m.GatewayName, MaxTextBytes)
	c.fixed(m.Cluster.UUID[:])
	c.flag(&m.Takeover)
}

func (m *Commit) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Term)
	c.blob(&m.Data, MaxCommitBytes)
	list(c, &m.Acks, MaxNodes, 2, func(a *Ack) {
		c.text(&a.Node, MaxTextBytes)
		c.uvarint(&a.Freed)
	})
	list(c, &m.Masks, chain.MaxPacks, 1, c.uvarint)
}

func (m *NamePoint) code(c *coder) {
	codePoint(c, &m.Point)
	c.text(&m.Name, chain.MaxNameSize)
}

func (m *DeletePoints) code(c *coder) {
	list(c, &m.Points, MaxListItems, 65, func(p *ident.Point) { codePoint(c, p) })
}

func (m *Prune) code(c *coder) {
	list(c, &m.Groups, MaxListItems, 18, func(g *PruneGroup) {
		c.fixed(g.Group.UUID[:])
		list(c, &g.Delete, MaxListItems, 1, c.uvarint)
		c.uvarint(&g.Release)
	})
}

func (m *SetRetention) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uint32(&m.KeepLast)
}

func (m *AddDisk) code(c *coder) { m.Disk.code(c) }

func (m *RemoveDisk) code(c *coder) { c.fixed(m.ID[:]) }

func (m *DropPacks) code(c *coder) {
	list(c, &m.Packs, MaxListItems, len(pack.ID{}), func(id *pack.ID) { c.fixed(id[:]) })
}

func (m *Assign) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	codeNames(c, &m.Before)
	codeNames(c, &m.After)
}

func codeNames(c *coder, names *[]string) {
	list(c, names, MaxNodes, 1, func(n *string) { c.text(n, MaxTextBytes) })
}

func codePoint(c *coder, p *ident.Point) {
	c.fixed(p.Group.UUID[:])
	c.fixed(p.Timeline.UUID[:])
	end := uint64(p.End)
	c.uvarint(&end)
	p.End = ident.Seq(end)
	c.fixed(p.Digest[:])
}

// CheckText returns an error if s is too long for a text field of a command.
func CheckText(what, s string) error {
	if len(s) > MaxTextBytes {
		return fmt.Errorf("%w: %s of %d bytes, at most %d", rpc.ErrBadRequest, what, len(s), MaxTextBytes)
	}
	return nil
}
