package intercept

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

const (
	destageStep      = 1 << 20 // bytes of a volume that one step covers
	destageWriteback = 8       // steps after which write-back of what they wrote is begun
	shadowsReserved  = 3       // shadows that named points leave for the last commit and the epoch being sent
)

// destager moves committed layers to the base, the oldest first.
func (g *Group) destager() {
	defer g.workers.Done()
	if !g.opt.foreground {
		lowerPriority()
	}
	d := &destager{group: g, buf: make([]byte, destageStep), leaves: make([]leaf.Leaf, destageStep/leaf.BlockSize)}
	for {
		l, kept := g.awaitDestage()
		if l == nil {
			return
		}
		err := d.destage(l, kept)
		news := g.space.note(err)
		switch {
		case err != nil && news:
			g.opt.Logger.Error("no room on the disk for what hosts wrote; it is tried again until there is", "group", g.id, "reason", err)
		case err != nil && !vfs.IsNoSpace(err):
			g.opt.Logger.Warn("destage failed; trying again", "group", g.id, "reason", err)
		case err == nil && news:
			g.opt.Logger.Info("there is room on the disk again", "group", g.id)
		}
		if vfs.IsNoSpace(err) && g.log.Err() == nil {
			d.leave(l)
		}
		if err != nil && (g.log.Err() != nil || !g.pause(g.opt.retry)) {
			return
		}
	}
}

// pause waits; false when the group is closed meanwhile.
func (g *Group) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-g.done:
		return false
	case <-t.C:
		return true
	}
}

// awaitDestage waits for the oldest layer to be complete, and committed unless the log overflows, and for every reader
// of an older state to be gone. kept is the point before it whose state must stay readable beside it, 0 if there is
// none. nil: the group is closed or has failed.
func (g *Group) awaitDestage() (l *layer, kept ident.Seq) {
	for {
		g.stacks.Lock()
		changed := g.stacks.changed
		g.stacks.Unlock()
		overflow := g.overflow()
		var again <-chan time.Time
		if g.yields() {
			again = time.After(paceTick)
		} else {
			l, kept = g.destageable(overflow)
		}
		if g.log.Err() != nil || g.closing() { // what waits is as safe in the log
			return nil, 0
		}
		if l != nil {
			return l, kept
		}
		g.recycle()
		select {
		case <-g.done:
			return nil, 0
		case <-changed:
		case <-again:
		}
	}
}

// closing reports whether Close has been called.
func (g *Group) closing() bool {
	select {
	case <-g.done:
		return true
	default:
		return false
	}
}

// destageable returns the oldest layer if it may be destaged now, and takes it out of the reach of merging.
func (g *Group) destageable(overflow bool) (l *layer, kept ident.Seq) {
	g.stacks.Lock()
	defer g.stacks.Unlock()
	l = g.stacks.current.Load().layers[0]
	committed := l.end <= g.settledEnd()
	if !l.complete.Load() || !committed && !overflow || g.stacks.olderThanLocked(l.end, !committed) {
		return nil, 0
	}
	l.busy = true
	if !committed {
		kept = g.keptBeforeLocked(l.end)
	}
	g.stacks.saving = kept
	return l, kept
}

// recycle frees the log segments that neither a recovery nor a reader needs.
func (g *Group) recycle() {
	g.durable.Lock()
	floor := g.durable.state.Start.Pos
	g.durable.Unlock()
	g.stacks.Lock()
	floor = min(floor, g.stacks.oldestPosLocked())
	g.stacks.Unlock()
	g.log.Free(g.log.Segment(floor))
}

// destager is the scratch of the goroutine that destages.
type destager struct {
	group   *Group
	buf     []byte      // one step
	touched []blockRun  // of the window being written
	leaves  []leaf.Leaf // of the blocks of one step
	entries []leaf.Entry
	bad     []int64 // damaged blocks of the run being composed
	redo    redo    // what the layer that is being destaged makes of blocks that it overwrites in part
	halves  []*half
}

// destage moves l, the oldest layer, to the base: what it changes of the point kept is saved; content and leaves
// durable, then the checkpoint, then the layer is dropped. It may be repeated after a failure or a crash at any place.
func (d *destager) destage(l *layer, kept ident.Seq) error {
	g := d.group
	if err := g.log.Sync(l.end); err != nil {
		return err
	}
	if l.end > g.settledEnd() && l.first == kept+1 { // an epoch can begin here
		noteArrival(g, l.first, l.began)
	}
	err := d.save(l, kept)
	g.stacks.saved()
	if err != nil {
		return g.failed(err)
	}
	if d.redo.end == l.end { // an earlier try came to an end somewhere
		if err := g.failed(g.settleRedo(&d.redo, []*layer{l})); err != nil {
			return err
		}
	}
	if err := d.intend(l); err != nil {
		return err
	}
	for i := range l.after.volumes {
		if err := d.volume(l, &l.after.volumes[i]); err != nil {
			return fmt.Errorf("volume %q: %w", l.after.volumes[i].Name, err)
		}
	}
	if err := g.moveStart(l); err != nil {
		return err
	}
	for _, h := range d.halves {
		g.base(h.number).setHalf(nil)
	}
	g.stacks.drop(l)
	g.pruneShadows()
	g.forgetDeleted(l.after)
	g.recycle()
	return nil
}

// moveStart records that the base holds l; durable on return. A named point that no commit names yet gets a shadow with
// it, so that it can still be one.
func (g *Group) moveStart(l *layer) error {
	change := func(s *checkpoint.State) {
		s.Start.Pos, s.Start.Seq = l.endPos, l.end+1
		s.NextNumber, s.Volumes = l.after.next, slices.Clone(l.after.volumes)
		first := g.log.Segment(l.endPos)
		s.Start.Cuts = slices.DeleteFunc(s.Start.Cuts, func(c wal.Cut) bool { return c.Segment < first })
	}
	if l.name == "" || l.end <= g.settledEnd() {
		return g.update(change)
	}
	if len(*g.shadows.chain.Load()) >= checkpoint.ShadowsMax-shadowsReserved {
		g.opt.Logger.Warn("too many named points wait; one is given up", "group", g.id, "name", l.name)
		return g.update(change)
	}
	return g.addShadow(&shadow{end: l.end, name: l.name, sealedAt: l.sealedAt, table: l.after, files: make(map[uint32]*base)},
		change)
}

// forgetDeleted removes the files of volumes that are not in t, the table at the base, and are older than it.
func (g *Group) forgetDeleted(t *table) {
	g.volumes.RLock()
	var doomed []*base
	for number, b := range g.volumes.bases {
		if number < t.next && t.find(number) == nil && !g.keptVolume(number) {
			doomed = append(doomed, b)
		}
	}
	g.volumes.RUnlock()
	for _, b := range doomed {
		g.forget(b)
	}
}

// volume destages what l wrote to one volume; durable on return.
func (d *destager) volume(l *layer, info *checkpoint.Volume) error {
	b := d.group.base(info.Number)
	sealed := l.sealed(info.Number)
	if sealed.Len() == 0 {
		return nil
	}
	if err := b.grow(info.Size); err != nil {
		return d.group.failed(err)
	}
	steps, from := 0, int64(0)
	for w := range windows(sealed, info.Size) {
		if b.path == "" && steps%destageWriteback == 0 {
			if err := d.room(b, sealed, info.Size); err != nil {
				return err
			}
		}
		if err := d.window(b, w, info.Size); err != nil {
			return err
		}
		if steps++; steps%destageWriteback == 0 {
			b.file.StartWriteback(from, w.end-from)
			from = w.end
		}
		d.group.breathe()
		if d.group.log.Err() != nil {
			return d.group.log.Err()
		}
	}
	if err := b.sync(); err != nil {
		return d.group.failed(err)
	}
	return d.group.failed(b.syncLeaves())
}

// failed returns err; a failed sync latches the group: it is not known what the file holds then.
func (g *Group) failed(err error) error {
	var s *syncError
	if errors.As(err, &s) {
		g.log.Fail(err)
	}
	return err
}

// keptVolume reports whether a point that must stay readable has the volume.
func (g *Group) keptVolume(number uint32) bool {
	for _, s := range *g.shadows.chain.Load() {
		if s.table.find(number) != nil {
			return true
		}
	}
	g.stacks.Lock()
	defer g.stacks.Unlock()
	for p := range g.stacks.views {
		if p.table.find(number) != nil {
			return true
		}
	}
	return false
}
