package intercept

import (
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// LocalCopy says which content a group keeps. It always keeps the leaves of all blocks.
type LocalCopy = checkpoint.LocalCopy

// The values of LocalCopy.
const (
	FullCopy   = checkpoint.FullCopy
	HashesOnly = checkpoint.HashesOnly
	Refilling  = checkpoint.Refilling
)

// ErrNotKept is returned for a read of a block of which the gateway has no content.
var ErrNotKept = errkind.Conflict.Errorf("the gateway keeps no local copy of this data; read it from a recovery point")

// IsUnavailable reports whether err means that content is damaged or not kept.
func IsUnavailable(err error) bool {
	return err != nil && (errors.Is(err, ErrNotKept) || isDamage(err))
}

func (dir *groupDir) mode() LocalCopy { return LocalCopy(dir.localCopy.Load()) }

// lacksContent reports whether a hole in a base may stand for data.
func (dir *groupDir) lacksContent() bool { return dir.mode() != FullCopy }

// LocalCopy returns which content the group keeps.
func (g *Group) LocalCopy() LocalCopy { return g.dir.mode() }

// SetLocalCopy durably changes which content the group keeps. Without FullCopy, writes must consist
// of whole blocks. FullCopy must be set only after every block was written or refilled in the mode
// Refilling, and all of that is committed.
func (g *Group) SetLocalCopy(mode LocalCopy) error {
	if g.bases.anyAdopted() || g.firstSyncs.any() {
		return fmt.Errorf("the content of an adopted or imported image must be kept: %w", ErrArgument)
	}

	d := g.destager
	d.working.Lock()
	defer d.working.Unlock()

	// The state is written twice, so that the loss of one slot cannot bring back the previous mode.
	if err := g.ledger.update(func(s *checkpoint.State) { s.LocalCopy = mode }); err != nil {
		return deviceError(err)
	}
	if err := g.ledger.refresh(); err != nil {
		return deviceError(err)
	}

	g.dir.localCopy.Store(uint32(mode))
	d.evictedAt = 0
	g.stacks.notify()
	return nil
}

// evict frees the committed content that the bases hold after an overflow or a change to
// HashesOnly.
func (d *destager) evict() {
	d.working.Lock()
	defer d.working.Unlock()

	committed := d.ledger.committedEnd()
	if d.writer.dir.mode() != HashesOnly || committed == d.evictedAt {
		return
	}

	d.evictedAt = committed
	for _, b := range d.bases.all() {
		if err := d.evictFrom(b, committed); err != nil {
			d.logger.Warn("the space of replicated blocks was not freed; trying again after the next commit", "volume", b.id, "err", err)
		}
	}
}

func (d *destager) evictFrom(b *base, committed ident.Seq) error {
	if _, err := b.file.NextData(0); errors.Is(err, io.EOF) {
		return nil
	}

	size, unsent := b.size.Load(), new(extent.Sealed)
	if end := ident.Seq(d.ledger.baseEnd.Load()); end > committed {
		var err error
		unsent, _, err = d.shadows.dirty(b, target.Range{Len: size}, size, committed, end)
		if err != nil || d.ledger.committedEnd() != committed { // a commit may have removed a shadow
			return err
		}
	}

	b.writing.Lock()
	defer b.writing.Unlock()

	var from int64
	for e := range unsent.All() {
		if from < e.Off {
			if err := b.file.Punch(from, e.Off-from); err != nil {
				return err
			}
		}
		from = e.End()
	}

	if from >= size {
		return nil
	}
	return b.file.Punch(from, size-from)
}

// ReadKept is like Inspect, but reads only the gateway's own content, and repairs nothing.
func (v *Volume) ReadKept(p []byte, off int64) error {
	if err := v.check(off, int64(len(p))); err != nil {
		return err
	}
	return v.read(p, off)
}

// Refill stores those blocks of p that match their leaves in the base. That is no change, so
// nothing is replicated. off must be at a block boundary. The blocks are durable after
// SyncRefilled.
func (v *Volume) Refill(p []byte, off int64) error {
	b := v.base
	b.writing.Lock()
	defer b.writing.Unlock()

	scheme := v.Scheme()
	leaves := scheme.Append(nil, off/leaf.BlockSize, p)
	entries, err := b.entriesIn(scheme, off/leaf.BlockSize, len(leaves), nil)
	if err != nil {
		return err
	}

	for i := 0; i < len(leaves); i++ {
		from := i
		for i < len(leaves) && leaves[i] != 0 && leafOrBad(entries[i]) == leaves[i] {
			i++
		}
		if from == i {
			continue
		}
		if _, err := b.file.WriteAt(p[from*leaf.BlockSize:min(i*leaf.BlockSize, len(p))], off+int64(from)*leaf.BlockSize); err != nil {
			return fmt.Errorf("base at %d: %w", off, err)
		}
	}

	return nil
}

// SyncRefilled makes the results of Refill durable.
func (v *Volume) SyncRefilled() error { return latchSync(v.group.log, v.base.sync()) }
