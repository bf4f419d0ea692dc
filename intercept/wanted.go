package intercept

import (
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// Replication may need content that the group does not have: after damage to unsent writes, or
// because the provider has lost points. It then waits for a round that reads those blocks from the
// machine again, and sends that round together with the failed epoch.

// Stall records that nothing can be committed before a round is sealed.
func (g *Group) Stall() {
	g.ledger.stalled.Store(true)
	g.stacks.setStage(0)
}

// Stalled reports whether Stall was called since the last commit. A round must then not wait for
// commits.
func (g *Group) Stalled() bool { return g.ledger.stalled.Load() }

// Want reports whether the group lacks any content in the given extents of the volume with index i
// in e. If so, later epochs no longer end where e does, and the blocks are Wanted unless they were
// overwritten. The caller must then call Requeue.
func (g *Group) Want(e *Epoch, i int, extents []Extent) (lacks bool) {
	v, buf := e.vols[i].New.(*view), make([]byte, leaf.BlockSize)
	now := g.stacks.pin()
	defer g.stacks.unpin(now)

	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()

	for _, x := range extents {
		for off := x.Off - x.Off%leaf.BlockSize; off < x.Off+x.Len && !x.Zero; off += leaf.BlockSize {
			p := buf[:min(leaf.BlockSize, v.size-off)]
			if !IsUnavailable(g.content.read(v.pin.stack, v.base, p, off, &v.pin.pastPoint)) {
				continue
			}
			lacks = true
			if g.content.read(now, v.base, p, off, nil) != nil {
				g.wanted.suspect(v.base.number, off, leaf.BlockSize)
			}
		}
	}

	if lacks && g.stacks.skip(e.end) && e.name != "" {
		g.opt.Logger.Warn("a snapshot is dropped, because part of its content must be read from the machine again", "name", e.name)
	}
	return lacks
}

// Wanted returns the first limit ranges that must be written again, even if their content is the
// same.
func (v *Volume) Wanted(limit int) []target.Range {
	list, _ := v.group.wanted.ranges(v.number, 0, v.Size(), limit)
	return list
}

// noteSupplied records that the ranges of logged writes are no longer Wanted.
func (v *Volume) noteSupplied(records []wal.Record) {
	if !v.group.dir.lacksContent() {
		return
	}
	for i := range records {
		v.group.wanted.clear(v.number, records[i].Off, records[i].Off+records[i].Len)
	}
}
