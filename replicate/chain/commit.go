package chain

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// Commit is the record that turns an epoch's packs into a point. It is the only part of an epoch
// that goes through Raft. It must not be modified once its digest has been computed.
type Commit struct {
	Group    ident.GroupID
	Timeline ident.Timeline
	Previous ident.Point // the head that the packs build on; zero: the empty group
	First    ident.Seq   // first sequence number of the epoch; End + 1 in a resync commit
	End      ident.Seq   // last sequence number; > Previous.End on the same timeline
	Time     int64       // when the epoch was sealed by the gateway's clock, Unix nanoseconds
	Name     string      // name of the point, "" for an unnamed one
	Packs    []pack.Ref  // wire packs in stream order
	Volumes  []VolumeState
}

// VolumeState is one volume at a point. A point lists every volume that its group has there.
type VolumeState struct {
	Volume    ident.VolumeID
	Name      string
	Size      int64 // bytes
	BlockSize int   // bytes
	State     leaf.State
	Scheme    leaf.Scheme       // of State, and of the leaves in the packs; all volumes with a key have the same one
	Counts    codec.ClassCounts // statistics of the epoch's changes to the volume
	Partial   bool              // the first sync is incomplete and missing data reads as zeroes; no disk may expose this state
}

// Limits of a Commit, which DecodeCommit enforces.
const (
	MaxVolumes  = 4096
	MaxPacks    = 1 << 20
	MaxNameSize = 256 // bytes
)

// ErrBadCommit means that the input is not the canonical encoding of a valid commit.
var ErrBadCommit = errors.New("not a valid commit")

// ErrPartial is returned by operations that need the full content of a volume that is still
// Partial.
var ErrPartial = errors.New("the first sync is not complete")

// IsResync reports whether c restarts a chain that no node could follow. Its packs do not build on
// Previous. They hold whole blocks, encoded against zeroes, which replace those of the newest point
// that a node has verified. The state hashes show whether a node has applied them to the right
// point.
func (c *Commit) IsResync() bool { return c.First == c.End+1 }

// MarkResync makes c a resync commit.
func (c *Commit) MarkResync() { c.First = c.End + 1 }

// Digest returns the SHA-256 of the canonical encoding.
func (c *Commit) Digest() ident.Digest { return sha256.Sum256(c.Encode()) }

// Point returns the identity of the point that c makes.
func (c *Commit) Point() ident.Point {
	return ident.Point{Group: c.Group, Timeline: c.Timeline, End: c.End, Digest: c.Digest()}
}

// VolumeIDs returns the IDs of c.Volumes, in the same order.
func (c *Commit) VolumeIDs() []ident.VolumeID {
	ids := make([]ident.VolumeID, len(c.Volumes))
	for i := range c.Volumes {
		ids[i] = c.Volumes[i].Volume
	}
	return ids
}

// PackBytes is the total size of the commit's packs.
func (c *Commit) PackBytes() int64 {
	var n int64
	for _, p := range c.Packs {
		n += int64(p.Size)
	}
	return n
}

// Key returns the leaf key of the volumes, which is zero if none of them has keyed leaves.
func (c *Commit) Key() leaf.Key {
	for i := range c.Volumes {
		if key := c.Volumes[i].Scheme.Key; !key.IsZero() {
			return key
		}
	}
	return leaf.Key{}
}

// Schemes returns the leaf scheme of each volume.
func (c *Commit) Schemes() map[ident.VolumeID]leaf.Scheme {
	schemes := make(map[ident.VolumeID]leaf.Scheme, len(c.Volumes))
	for i := range c.Volumes {
		schemes[c.Volumes[i].Volume] = c.Volumes[i].Scheme
	}
	return schemes
}

// partial reports whether any volume is Partial.
func (c *Commit) partial() bool {
	return slices.ContainsFunc(c.Volumes, func(v VolumeState) bool { return v.Partial })
}

func (c *Commit) valid() error {
	switch {
	case c.Group.IsZero() || c.Timeline.IsZero():
		return fmt.Errorf("%w: no group or timeline", ErrBadCommit)
	case c.Previous.Timeline == c.Timeline && c.End <= c.Previous.End:
		return fmt.Errorf("%w: ends at %d, previous point at %d", ErrBadCommit, c.End, c.Previous.End)
	case len(c.Volumes) > MaxVolumes || len(c.Packs) > MaxPacks || len(c.Name) > MaxNameSize:
		return fmt.Errorf("%w: %d volumes, %d packs, name of %d bytes", ErrBadCommit, len(c.Volumes), len(c.Packs), len(c.Name))
	}

	seen := make(map[ident.VolumeID]bool, len(c.Volumes))
	for _, v := range c.Volumes {
		if seen[v.Volume] || v.Volume.IsZero() {
			return fmt.Errorf("%w: volume %s is listed twice or has no ID", ErrBadCommit, v.Volume)
		}
		seen[v.Volume] = true
		if (v.BlockSize != 512 && v.BlockSize != 4096) || v.Size < 0 || v.Size%int64(v.BlockSize) != 0 {
			return fmt.Errorf("%w: volume %s of %d bytes in blocks of %d", ErrBadCommit, v.Volume, v.Size, v.BlockSize)
		}
		if len(v.Name) > MaxNameSize {
			return fmt.Errorf("%w: volume name of %d bytes", ErrBadCommit, len(v.Name))
		}
	}

	return nil
}
