package meta

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// SetLeafKey gives the cluster its leaf key, and enables LevelKeyed in the same step. It has no
// effect if the cluster has a key.
type SetLeafKey struct{ Key leaf.Key }

// Kind implements Command.
func (*SetLeafKey) Kind() Kind { return KindSetLeafKey }

func (m *SetLeafKey) code(c *coder) {
	var secret [leaf.KeyBytes]byte
	copy(secret[:], m.Key.Bytes())
	c.fixed(secret[:])
	if c.reading {
		m.Key, _ = leaf.KeyOf(secret[:]) // it has the right size
	}
}

func (m *SetLeafKey) apply(s *State, _ uint64) Result {
	s.adoptLeafKey(m.Key)
	return Result{}
}

// adoptLeafKey makes key, which may be zero, the key of a cluster that has none.
func (s *State) adoptLeafKey(key leaf.Key) {
	if !s.leafKey.IsZero() || key.IsZero() {
		return
	}
	s.leafKey = key
	s.upgrade.Level = max(s.upgrade.Level, LevelKeyed)
	s.metadataVersion++
}

// LeafKey returns the cluster's leaf key, which is zero below LevelKeyed.
func (s *State) LeafKey() leaf.Key { return s.leafKey }

// LeafKeyOf returns the key with which a group continues. That is the cluster's, unless a recovery
// has brought the group back with another one.
func (s *State) LeafKeyOf(id ident.GroupID) leaf.Key {
	head, err := s.PointsOf(id).Head().Commit()
	if err != nil { // the group has no point
		return s.leafKey
	}
	return cmp.Or(head.Key(), s.leafKey)
}

// CheckSchemes returns rpc.ErrBadRequest unless c, which builds on its group's head, may have its
// leaf schemes. Only the leader checks them, because neither the head nor the key can change before
// c is applied.
func (s *State) CheckSchemes(c *chain.Commit) error {
	head, err := s.PointsOf(c.Group).Head().Commit()
	if err != nil { // c is the first point
		head = &chain.Commit{}
	}

	if key := c.Key(); !key.IsZero() && key != s.leafKey && key != head.Key() {
		return fmt.Errorf("%w: the commit has leaves with %s, but the cluster has %s", rpc.ErrBadRequest, key, s.leafKey)
	}

	before := head.Schemes()
	for i := range c.Volumes {
		if v := &c.Volumes[i]; !v.Scheme.Follows(before[v.Volume]) {
			return fmt.Errorf("%w: volume %s has leaves with %s, but had %s at the previous point",
				rpc.ErrBadRequest, v.Volume, v.Scheme, before[v.Volume])
		}
	}
	return nil
}

// onlyConverts reports whether c advances a boundary, and otherwise repeats the head.
func (ps *Points) onlyConverts(c *chain.Commit) bool {
	if len(c.Packs) > 0 || c.Key().IsZero() || c.Previous != ps.head {
		return false
	}
	head, err := ps.Head().Commit()
	if err != nil {
		return false
	}

	advances := false
	same := slices.EqualFunc(head.Volumes, c.Volumes, func(was, is chain.VolumeState) bool {
		if was.Scheme != is.Scheme {
			advances = true
			was.Scheme, was.State = is.Scheme, is.State
		}
		was.Counts = codec.ClassCounts{}
		return was == is
	})
	return same && advances
}
