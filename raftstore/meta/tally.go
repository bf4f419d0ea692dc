package meta

import (
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Replicas are the nodes that store a group. A subset is represented as a bit mask in which bit i
// stands for node i.
type Replicas []Node

// ReplicasOf returns the replicas of a group. It returns rpc.ErrUnknown for an unknown group, and
// rpc.ErrNoQuorum if the group has no replicas.
func (s *State) ReplicasOf(id ident.GroupID) (r Replicas, err error) {
	g, err := s.group(id)
	if err != nil {
		return nil, err
	}

	for _, name := range g.replicas {
		if n, ok := s.Members.Named(name); ok {
			r = append(r, n)
		}
	}

	if len(r) == 0 {
		return nil, fmt.Errorf("%w: group %s is kept on no node", rpc.ErrNoQuorum, id)
	}
	return r, nil
}

// Bit returns the mask of the node with the given server ID, or 0 if that node is not a replica.
func (r Replicas) Bit(id string) uint64 {
	if i := slices.IndexFunc(r, func(n Node) bool { return n.ID == id }); i >= 0 {
		return 1 << i
	}
	return 0
}

// IsQuorum reports whether set is a quorum. This is the only rule by which a pack counts as durable
// (G4).
func (r Replicas) IsQuorum(set uint64) bool {
	return bits.OnesCount64(set&(1<<len(r)-1)) >= Quorum(len(r))
}

// Tally tracks which replicas have which packs of a commit. The leader uses one to find the nodes
// that it still has to ask. The authoritative Tally is built from the Commit command on each node.
type Tally struct {
	Replicas Replicas

	floor     []uint64 // per pack: acknowledgements with a lower Freed do not count
	have, old []uint64 // per pack: masks of the valid and of the outdated acknowledgements
	acks      []Ack    // per replica; Freed is the lowest among its valid acknowledgements
}

// Tally returns an empty Tally for the given packs of a group.
func (s *State) Tally(id ident.GroupID, packs []pack.Ref) (*Tally, error) {
	r, err := s.ReplicasOf(id)
	if err != nil {
		return nil, err
	}

	t := &Tally{Replicas: r, have: make([]uint64, len(packs)), old: make([]uint64, len(packs))}
	for _, p := range packs {
		t.floor = append(t.floor, s.Packs.AckFloor(p.ID))
	}

	for _, n := range r {
		t.acks = append(t.acks, Ack{Node: n.ID, Freed: math.MaxUint64})
	}

	return t, nil
}

// Count records acknowledgements of pack i.
func (t *Tally) Count(i int, acks ...Ack) {
	for _, a := range acks {
		if bit := t.Replicas.Bit(a.Node); a.Freed < t.floor[i] {
			t.old[i] |= bit
		} else if bit != 0 {
			t.have[i] |= bit
			of := &t.acks[bits.TrailingZeros64(bit)]
			of.Freed = min(of.Freed, a.Freed)
		}
	}
}

// Missing returns the indexes of the packs that are not on a quorum.
func (t *Tally) Missing() (packs []int) {
	for i, set := range t.have {
		if !t.Replicas.IsQuorum(set) {
			packs = append(packs, i)
		}
	}
	return packs
}

// Floor returns the log index up to which a node must have executed deletions for its
// acknowledgement to count for every pack.
func (t *Tally) Floor() uint64 {
	if len(t.floor) == 0 {
		return 0
	}
	return slices.Max(t.floor)
}

// Proof returns the tally in the form of Commit.Acks and Commit.Masks.
func (t *Tally) Proof() (acks []Ack, masks []uint64) {
	if slices.ContainsFunc(t.have, func(set uint64) bool { return set != t.have[0] }) {
		return t.acks, t.have
	}
	return t.acks, t.have[:min(1, len(t.have))]
}

// acknowledged checks that each pack is on a quorum of the group's replicas.
func (m *Commit) acknowledged(s *State, packs []pack.Ref) error {
	if len(packs) == 0 {
		return nil
	}
	if len(m.Acks) > 64 || (len(m.Masks) != 1 && len(m.Masks) != len(packs)) {
		return fmt.Errorf("%w: %d acknowledgements, %d masks for %d packs", rpc.ErrBadRequest, len(m.Acks), len(m.Masks), len(packs))
	}

	t, err := s.Tally(m.Group, packs)
	if err != nil {
		return err
	}

	for i, p := range packs {
		for j, a := range m.Acks {
			if m.Masks[min(i, len(m.Masks)-1)]&(1<<j) != 0 {
				t.Count(i, a)
			}
		}

		switch {
		case t.Replicas.IsQuorum(t.have[i]):
		case t.Replicas.IsQuorum(t.have[i] | t.old[i]):
			return fmt.Errorf("%w: pack %s", ErrOldAcks, p.ID)
		default:
			return fmt.Errorf("%w: %s: %d of %d replicas acknowledged", rpc.ErrMissing, p.ID, bits.OnesCount64(t.have[i]), len(t.Replicas))
		}
	}

	return nil
}

// Quorum returns how many of n replicas must have a pack before it counts as durable.
func Quorum(n int) int { return n/2 + 1 }

// ErrOldAcks means that packs were deleted after a commit's acknowledgements were given, so the
// nodes must be asked again. It wraps rpc.ErrMissing.
var ErrOldAcks = fmt.Errorf("acknowledgements are older than the last deletion: %w", rpc.ErrMissing)
