package disk

import (
	"context"

	"github.com/weirstor/weir/intercept/leaf"
)

// regrouped reports whether the disk's volume has moved to another group since the sidecar was
// written.
func (d *Disk) regrouped() bool { return d.side != nil && d.side.Group != d.spec.Group }

// regroup brings a regrouped disk to a point of its new group. The node may no longer store the old
// group, so foreign writes are detected with the state hash in the sidecar. If the sidecar has no
// state hash, the overwritten blocks are saved, except under policy Resync.
func (d *Disk) regroup(ctx context.Context, v Volume, to Content) error {
	d.status.set(func(s *Status) { s.State, s.Target = Checking, to.Point() })
	was, p := d.side.From, &plan{}
	var state leaf.State
	d.watch.fresh()

	// The new group may have converted more blocks than the sidecar's state hash covers.
	oldScheme, known := was.Scheme.withKey(to.Scheme().Key)
	if !known {
		was.State = leaf.State{}
	}
	oldHasher, newHasher := hasher{scheme: oldScheme, size: to.Size()}, hasherOf(to)
	converted := oldScheme.Differs(to.Scheme())

	blocks, err := d.copier.occupied(ctx, v, to)
	if err != nil {
		return err
	}

	err = d.copier.walkData(ctx, blocks, to, func(block uint64, want BlockInfo, data []byte) {
		got := newHasher.leafOf(block, data)
		if want.Leaf != got {
			p.add(block, want.Class)
		}

		if converted.Contains(int64(block)) {
			got = oldHasher.leafOf(block, data)
		}
		if int64(block)*leaf.BlockSize < was.Size {
			state = state.Replace(d.spec.Volume, block, 0, got)
		}
	})
	if err != nil {
		return err
	}

	intact := d.side.Phase == phaseClean && state == was.State
	foreign := !intact && (d.needsFullCheck || d.side.Phase == phaseConflict || was.State != leaf.State{})
	if foreign && d.policy() == Refuse && len(p.blocks) > 0 {
		return d.conflict(markOf(to), p.blocks, "another program wrote to it before its volume moved to this group")
	}

	if !intact && d.policy() != Resync {
		if _, err := d.records.save(ctx, d.backing, p.blocks); err != nil {
			return err
		}
	}

	from := mark{Point: was.Point}
	if from.Size, err = d.backing.Size(); err != nil {
		return err
	}

	d.needsFullCheck, d.watch.whole = false, true
	return d.change(ctx, from, to, p)
}
