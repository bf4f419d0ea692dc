package intercept

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// baseWriter writes layers to the bases: first what shadows need of the old content (saving.go), then the redo file (redo.go), then
// step by step the new content (window.go). The destager owns it and is its only caller.
type baseWriter struct {
	folder  *folder
	log     *wal.Log
	bases   *bases
	shadows *shadows
	content *content
	logger  *slog.Logger
	breathe func() // between steps

	redoSlots redoSlots
	redo      redo // what the layer that is being destaged makes of blocks that it overwrites in part
	halves    []*half

	buf     []byte      // one step
	touched []leaf.Run  // of the window being written
	leaves  []leaf.Leaf // of the blocks of one step
	entries []leaf.Entry
	bad     []int64 // damaged blocks of the run being composed
}

// write takes l to the bases; durable on return.
func (d *baseWriter) write(l *layer) error {
	if err := d.finishTry(l); err != nil {
		return err
	}
	if err := d.intend(l); err != nil {
		return err
	}
	for i := range l.after.volumes {
		if err := d.volume(l, &l.after.volumes[i]); err != nil {
			return fmt.Errorf("volume %q: %w", l.after.volumes[i].Name, err)
		}
	}
	return nil
}

// volume destages what l wrote to one volume; durable on return.
func (d *baseWriter) volume(l *layer, info *checkpoint.Volume) error {
	b := d.bases.get(info.Number)
	sealed := l.sealed(info.Number)
	if sealed.Len() == 0 {
		return nil
	}
	if err := b.grow(info.Size); err != nil {
		return latchSync(d.log, err)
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
		d.breathe()
		if d.log.Err() != nil {
			return d.log.Err()
		}
	}
	if err := b.sync(); err != nil {
		return latchSync(d.log, err)
	}
	return latchSync(d.log, b.syncLeaves())
}

// room fails when there is no room for what m, which is being destaged, writes to b. On a full disk it first gives back what m discards,
// wherever in the volume that lies: that may be all that makes room.
func (d *baseWriter) room(b *base, m *extent.Sealed, size int64) error {
	err := d.folder.room()
	if err == nil {
		return nil
	}
	data := false
	for w := range windows(m, size) {
		if slices.ContainsFunc(w.entries, func(e extent.Entry) bool { return !e.Zero() }) {
			data = true
		} else if err := d.window(b, w, size); err != nil {
			return err
		}
	}
	if !data {
		return nil
	}
	return d.folder.room()
}
