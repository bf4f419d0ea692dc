package clone

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// lostList holds the byte ranges that a fill has stored as poison, because the point had no good
// copy of them. Reads fail because of the poison itself. The list only names the ranges, and lets a
// later fill try them again. It is safe for concurrent use.
//
// Its file has the format of a map. It is written before the poison is, and at a clean shutdown, so
// after a crash it may list too much.
type lostList struct {
	fs   vfs.FS
	name string
	head header

	used atomic.Bool // the list has had a range; until then, writes need not update it
	mu   sync.Mutex
	set  ranges.Set
}

func (f files) openLostList(v *Volume) *lostList {
	l := &lostList{fs: f.fs, name: f.maps(v) + lostSuffix, head: f.header(v)}
	l.head.generation = 1

	_, r, err := readMap(f.fs, l.name)
	if err == nil {
		l.used.Store(true)
		r.committed.each(func(first, count uint64) {
			off := int64(first) * BlockBytes
			l.set.Add(off, min(int64(count)*BlockBytes, v.Size-off))
		})
	} else if !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("the list of a clone's lost blocks is damaged; reads of those blocks still fail", "file", l.name, "err", err)
	}

	return l
}

// poisoned returns the blocks of p that have a poison sector. p begins at the block boundary off.
func (l *lostList) poisoned(p []byte, off int64) (set ranges.Set) {
	for block := range slices.Chunk(p, BlockBytes) {
		if _, n := poison.Find(l.head.volume, block); n > 0 {
			set.Add(off, int64(len(block)))
		}
		off += BlockBytes
	}
	return set
}

// announce durably lists the poisoned blocks of p, which a fill is about to store at off.
func (l *lostList) announce(p []byte, off int64) error {
	if len(l.poisoned(p, off)) == 0 {
		return nil
	}
	l.used.Store(true)
	l.update(off, int64(len(p)), p)
	return l.save()
}

// update records that the n bytes at off now have the content p, or zeroes if p is nil.
func (l *lostList) update(off, n int64, p []byte) {
	if !l.used.Load() {
		return
	}
	found := l.poisoned(p, off)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(found) > 0 || len(l.set.Within(off, n)) > 0 {
		l.set = ranges.Union(found, l.set.Without(ranges.Set{{Off: off, Len: n}}))
	}
}

func (l *lostList) list() ranges.Set {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.set)
}

func (l *lostList) save() error {
	if !l.used.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	blocks := new(blockSet)
	for _, r := range l.set {
		blocks.add(uint64(r.Off/BlockBytes), blockCount(r.Len))
	}
	return writeFile(l.fs, l.name, encodeMap(l.head, mapState{present: blocks, dirty: new(blockSet)}))
}

// Lost returns the byte ranges for which a fill has found no good copy, and that have not been
// overwritten since.
func (d *Device) Lost() ranges.Set {
	if d.over == nil {
		return nil
	}
	return d.over.lost.list()
}

// needsPoint reports whether the clone lacks blocks that its point has, or may have again after a
// repair.
func (c *Clone) needsPoint() bool {
	return !c.Filled() || slices.ContainsFunc(c.devices, func(d *Device) bool { return len(d.Lost()) > 0 })
}

func isMediumError(err error) bool { return errors.As(err, new(*target.MediumError)) }

// salvage reads whole blocks of the base, with poison in place of those that are damaged. Any other
// failure is an error.
func (o *overlay) salvage(p []byte, off int64) error {
	switch err := o.base.ReadAt(p, off); {
	case err == nil:
		return nil
	case !isMediumError(err):
		return ioError("read", off, len(p), err)
	case len(p) <= BlockBytes:
		poison.Fill(o.lost.head.volume, p)
		return nil
	}

	half := int64(blockCount(int64(len(p)))/2) * BlockBytes
	if err := o.salvage(p[:half], off); err != nil {
		return err
	}
	return o.salvage(p[half:], off+half)
}

// refillLost reads the lost blocks from the point again, because a good copy may have become
// reachable.
func (d *Device) refillLost(ctx context.Context) error {
	for _, r := range d.Lost() {
		for off := r.Off; off < r.Off+r.Len; off += BlockBytes {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := d.store(0, 0, func(o *overlay) error { return o.refill(uint64(off / BlockBytes)) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// refill replaces the poison sectors of block b with the base's content. Sectors that a host has
// written stay.
func (o *overlay) refill(b uint64) error {
	off, size := o.blockRange(b)
	original, p := make([]byte, size), make([]byte, size)
	if err := o.salvage(original, off); err != nil {
		return err
	}
	defer o.stripes.lock(b, b)()

	o.gate.RLock()
	defer o.gate.RUnlock()

	c, _ := o.classify(b, b)
	if c == absent || o.readLocked(b, p) != nil { // the fill copies an absent block, and Fault reports a damaged one
		return nil
	}

	for at := 0; at < size; at += poison.SectorBytes {
		sector := p[at:][:poison.SectorBytes]
		if _, n := poison.Find(o.lost.head.volume, sector); n > 0 {
			copy(sector, original[at:])
		}
	}

	if err := o.beginChange(b, b); err != nil {
		return err
	}
	return o.writeRun(c, b, 1, p, off, edges{})
}
