package intercept

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// ErrStateDiffers means that a volume does not have the content that the gateway has replicated.
var ErrStateDiffers = errkind.Conflict.Errorf("the gateway's copy does not have the state hash of the last recovery point")

// CheckState computes the volume's state hash at the last committed point from its leaves, and
// returns ErrStateDiffers unless the commit has the same one. Commits only update that hash with
// the changes that they carry, so they cannot notice a change that the gateway has lost track of.
// CheckState reads the leaf table, but only those blocks that have no current leaf. It checks
// nothing during a first sync. Hosts can write meanwhile; if they fill half of the log, it gives up
// with ErrBusy.
//
// If the hash is right, but the volume has content that was lost before it was replicated,
// CheckState returns poison.ErrLost.
func (v *Volume) CheckState(ctx context.Context) error {
	if _, partial := v.FirstSync(); partial {
		return nil
	}
	if v.group.Ledger().Staged() {
		return fmt.Errorf("volume %q: %w", v.name, ErrRoundOpen)
	}

	if v.NeedsProviderLeaves() {
		return fmt.Errorf("the leaves of volume %q are being converted: %w", v.name, ErrBusy)
	}

	at, want, err := v.pinCommitted()
	if at == nil {
		return err
	}
	defer v.group.shadows.prune()
	defer at.pin.release()

	var got leaf.State
	var leaves [stepBlocks]leaf.Leaf
	var lost error
	buf := make([]byte, leaf.BlockSize)
	poisoned := []leaf.Leaf{poison.BlockLeaf(v.id, leaf.Key{}), poison.BlockLeaf(v.id, want.scheme.Key)}
	for off := at.DataFrom(0, at.size); off < at.size; off = at.DataFrom(off, at.size) {
		if used, budget := v.group.log.Used(); used > budget/2 { // the pinned point keeps the log from being freed
			return fmt.Errorf("volume %q: hosts write too much for a check of its state hash: %w", v.name, ErrBusy)
		}

		first := off / leaf.BlockSize
		run := leaves[:min(stepBlocks, alignUp(at.size)/leaf.BlockSize-first)]
		missing, err := at.storedLeaves(want.scheme, run, first)
		if err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}

		suspects, _ := v.group.dir.damage.ranges(v.number, first*leaf.BlockSize, (first+int64(len(run)))*leaf.BlockSize, len(run))
		for i, l := range run {
			off := (first + int64(i)) * leaf.BlockSize
			if !missing[i] && !slices.Contains(poisoned, l) && !slices.ContainsFunc(suspects, func(r target.Range) bool { return r.Off <= off && off < r.End() }) {
				continue
			}

			if err := at.ReadAt(buf, off); IsUnavailable(err) { // replication has used the provider's copy too
				clear(buf)
				if ok, failed := v.group.fetcher.fetch(want.point, v.base, buf[:min(leaf.BlockSize, at.size-off)], off); !ok {
					return fmt.Errorf("volume %q: %w", v.name, errors.Join(err, failed))
				}
			} else if err != nil {
				return err
			}

			if run[i] = want.scheme.Of(first+int64(i), buf); lost == nil && poison.Check(v.id, buf, off) != nil {
				lost = v.stillLost(off)
			}
		}

		for i, l := range run {
			got = got.Replace(v.id, uint64(first)+uint64(i), 0, l)
		}

		off = (first + int64(len(run))) * leaf.BlockSize
	}

	if got != want.state {
		return fmt.Errorf("volume %q: %w: %s instead of %s", v.name, ErrStateDiffers, got, want.state)
	}
	return lost
}

// stillLost returns poison.ErrLost unless a host has overwritten the lost block at off.
func (v *Volume) stillLost(off int64) error {
	if isDamage(v.readUnpoisoned(make([]byte, min(leaf.BlockSize, v.Size()-off)), off)) {
		return fmt.Errorf("volume %q at offset %d: %w", v.name, off, poison.ErrLost)
	}
	return nil
}

// committedState is the state hash of a volume at a point.
type committedState struct {
	point  ident.Point
	state  leaf.State
	scheme leaf.Scheme
}

// ReadCommitted calls read with the volume at the last committed point, and with that point. It
// returns ErrBusy if the point lacks a part of the volume. The log is not freed meanwhile, so read
// should be short.
func (v *Volume) ReadCommitted(read func(view LeafView, point ident.Point) error) error {
	if err := v.check(0, 0); err != nil {
		return err
	}

	notReplicated := fmt.Errorf("volume %q is not completely replicated: %w", v.name, ErrBusy)
	if _, partial := v.FirstSync(); partial {
		return notReplicated
	}

	at, committed, err := v.pinCommitted()
	if at == nil {
		return cmp.Or(err, notReplicated)
	}

	defer v.group.shadows.prune()
	defer at.pin.release()
	return read(at, committed.point)
}

// pinCommitted returns a view of the volume at the last committed point, or nil if that has no
// state hash of it.
func (v *Volume) pinCommitted() (*view, committedState, error) {
	g := v.group
	for {
		ledger := g.Ledger()
		state, ok := ledger.States[v.id]
		if !ok {
			return nil, committedState{}, nil
		}
		if at, current, err := v.pinIfCommitted(ledger.Committed.End); current {
			return at, committedState{ledger.Committed, state, ledger.SchemeOf(v)}, err
		}
	}
}

// pinIfCommitted pins the point that ends at end. current is false if that is no longer the last
// committed point.
func (v *Volume) pinIfCommitted(end ident.Seq) (at *view, current bool, err error) {
	g := v.group
	g.stacks.Lock()
	defer g.stacks.Unlock()
	if g.ledger.committedEnd() != end {
		return nil, false, nil
	}
	t, err := g.shadows.tableAtLocked(end)
	if err != nil {
		return nil, true, err
	}
	return &view{pin: g.content.pinLocked(end, t), base: v.base, size: t.size(v.number)}, true, nil
}

// storedLeaves fills leaves from the base's table, starting at block first. missing marks the
// blocks for which the table does not have the leaf at the view's point.
func (v *view) storedLeaves(scheme leaf.Scheme, leaves []leaf.Leaf, first int64) (missing []bool, err error) {
	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()

	entries, err := v.base.entriesIn(scheme, first, len(leaves), nil)
	if err != nil {
		return nil, err
	}

	changed, err := v.pin.read(nil, v.base.number, first, len(leaves)) // after the base, as in readWhole
	if err != nil {
		return nil, err
	}

	changed = slices.Concat(changed, make([]bool, len(leaves)-len(changed)))
	for _, l := range v.pin.stack.layers {
		for _, e := range l.sealed(v.base.number).Append(nil, first*leaf.BlockSize, (first+int64(len(leaves)))*leaf.BlockSize) {
			for block := e.Off / leaf.BlockSize; block < alignUp(e.End())/leaf.BlockSize; block++ {
				changed[block-first] = true
			}
		}
	}

	for i, e := range entries {
		var known bool
		leaves[i], known = e.Leaf()
		changed[i] = changed[i] || !known
	}

	return changed, nil
}
