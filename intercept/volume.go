package intercept

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

var (
	_ target.Device      = (*Volume)(nil)
	_ target.BatchWriter = (*Volume)(nil)
	_ target.Queuer      = (*Volume)(nil)
)

// Volume is one volume of a group. It is a target.Device; every mutating call goes to the group's
// log.
type Volume struct {
	group            *Group
	number           uint32
	id               ident.VolumeID
	name             string
	blockSize        int
	size             atomic.Int64
	base             *base
	tagger           *classify.Tagger
	handle           *Handle
	writers          sync.Pool
	throttleSchedule schedule // guarded by destageThrottle.mu
	flood            flood
	stats            stats
	latency          latency
	gone             atomic.Bool // deleted
	cached           atomic.Bool // writes without FUA are acknowledged before they are on stable storage
}

// ID returns the volume's permanent identifier.
func (v *Volume) ID() ident.VolumeID { return v.id }

// Name returns the volume's name, which is unique in the group.
func (v *Volume) Name() string { return v.name }

// Tagger returns the classifier that tags the volume's writes.
func (v *Volume) Tagger() *classify.Tagger { return v.tagger }

// Size implements target.Device.
func (v *Volume) Size() int64 { return v.size.Load() }

// BlockSize implements target.Device.
func (v *Volume) BlockSize() int { return v.blockSize }

// ReadOnly implements target.Device.
func (v *Volume) ReadOnly() bool { return false }

// check returns an error if the range is outside the volume or the volume has been deleted.
func (v *Volume) check(off, n int64) error {
	if v.gone.Load() {
		return fmt.Errorf("%w: volume %q was deleted", target.ErrClosed, v.name)
	}
	return target.CheckRange(off, n, v.size.Load())
}

func (v *Volume) checkWrite(off, n int64) error {
	if err := v.check(off, n); err != nil {
		return err
	}
	if err := v.group.log.Err(); err != nil {
		return deviceError(err)
	}
	return nil
}

// ReadAt implements target.Device. The data is verified. Damage is repaired from the RepairSource
// if possible, and is otherwise reported as a *target.MediumError.
func (v *Volume) ReadAt(p []byte, off int64) error {
	began := clock()
	if err := v.check(off, int64(len(p))); err != nil || len(p) == 0 {
		return err
	}

	err := poison.InSectors(p, off, v.readUnpoisoned)
	if err != nil && (off|int64(len(p)))%poison.SectorBytes != 0 && !errors.Is(err, poison.ErrLost) {
		err = v.Inspect(p, off) // the damage may be in the rest of a sector
	}
	if err != nil {
		return err
	}

	v.group.activity.note()
	v.stats.read(int64(len(p)))
	v.latency.histograms[OpRead].add(began, 1)
	return nil
}

// Inspect is ReadAt for Weir's own reads, such as comparisons with the provider. They do not count
// in the volume's statistics, and return poison sectors as content.
func (v *Volume) Inspect(p []byte, off int64) error {
	if err := v.check(off, int64(len(p))); err != nil || len(p) == 0 {
		return err
	}

	st := v.group.stacks.pin()
	err := v.group.content.readOrRecover(st, v.base, p, off, nil)
	v.group.stacks.unpin(st)

	if err != nil && isDamage(err) {
		v.repair(off, off+int64(len(p)))
		err = v.read(p, off)
	}

	if err != nil {
		return fmt.Errorf("volume %q: %w", v.name, err)
	}
	return nil
}

// WriteAt implements target.Device.
func (v *Volume) WriteAt(p []byte, off int64, fua bool) error { return v.writeAt(nil, p, off, fua) }

func (v *Volume) writeAt(at *turn, p []byte, off int64, fua bool) error {
	w := v.newWriter(at)
	defer w.done(v)
	w.one[0] = target.WriteOp{Data: p, Off: off, FUA: fua}
	w.write(v, w.one[:])
	return w.one[0].Err
}

// WriteBatch implements target.BatchWriter. All ops that fit are reserved together and appended
// with one vectored write. If any op requests FUA, the whole batch is made durable.
func (v *Volume) WriteBatch(ops []target.WriteOp) { v.writeBatch(nil, ops) }

func (v *Volume) writeBatch(at *turn, ops []target.WriteOp) {
	w := v.newWriter(at)
	defer w.done(v)
	w.write(v, ops)
}

// WriteZeroes implements target.Device. It is one record, whatever the length, so ZeroFast is
// always honoured.
func (v *Volume) WriteZeroes(off, n int64, flags target.ZeroFlags) error {
	return v.writeZeroes(nil, off, n, flags)
}

func (v *Volume) writeZeroes(at *turn, off, n int64, flags target.ZeroFlags) error {
	var f wal.Flags
	if flags&target.ZeroNoHole != 0 {
		f = wal.FlagNoHole
	}
	err := v.zero(at, off, n, f, flags&target.ZeroFUA != 0)
	if err == nil {
		v.stats.zeroed(n)
	}
	return err
}

// Trim implements target.Device.
func (v *Volume) Trim(off, n int64, fua bool) error { return v.trim(nil, off, n, fua) }

func (v *Volume) trim(at *turn, off, n int64, fua bool) error {
	err := v.zero(at, off, n, wal.FlagTrim, fua)
	if err == nil {
		v.stats.trimmed(n)
	}
	return err
}

// Flush implements target.Device. Concurrent flushes share one fdatasync of the log.
func (v *Volume) Flush() error { return v.flush(nil) }

func (v *Volume) flush(hungUp func() bool) error {
	if err := v.check(0, 0); err != nil {
		return err
	}
	v.stats.flushed()
	v.group.activity.note()
	began := clock()
	if err := v.group.durable(&v.flood, v.group.log.Watermark(), hungUp); err != nil {
		return deviceError(err)
	}
	v.latency.histograms[OpFlush].add(began, 1)
	return nil
}

// Image returns the path of the adopted image, or "" if the base belongs to the group.
func (v *Volume) Image() string { return v.base.path }

func (g *Group) newVolume(info *checkpoint.Volume, b *base) *Volume {
	v := &Volume{
		group:     g,
		number:    info.Number,
		id:        info.ID,
		name:      info.Name,
		blockSize: info.BlockSize,
		base:      b,
		tagger:    classify.NewTagger(),
		handle:    new(Handle),
	}

	v.handle.volume.Store(v)
	v.size.Store(info.Size)
	v.cached.Store(g.opt.Cached != nil && g.opt.Cached(v.id))
	return v
}

// turn implements target.Turn, through which a frontend submits several requests that arrived
// together. Reads go directly to the embedded Volume.
type turn struct {
	*Volume
	queued      wal.Turn
	last        ident.Seq // sequence number of the last write
	unthrottled int64     // bytes that are not charged to the throttles yet

	began      time.Duration // clock reading at the start of the oldest write that is not awaited yet
	plain, fua int           // numbers of writes that are not awaited yet
}

// Turn implements target.Queuer.
func (v *Volume) Turn(hungUp func() bool) target.Turn {
	return &turn{Volume: v, queued: wal.Turn{HungUp: hungUp}}
}

// Waiting implements target.Queuer.
func (v *Volume) Waiting() bool { return v.group.log.Waiting() }

// Intakes implements target.Queuer.
func (v *Volume) Intakes() *target.Intakes { return v.handle.Intakes() }

// Take implements target.Turn.
func (p *turn) Take() { p.group.log.Take(&p.queued) }

// Leave implements target.Turn.
func (p *turn) Leave() { p.group.log.Leave(&p.queued) }

// Await implements target.Turn.
func (p *turn) Await(fua bool) error {
	if p.last == 0 {
		return nil
	}

	owed := p.unthrottled
	p.unthrottled = 0
	if err := p.awaitAck(p.last, owed, fua, p.queued.HungUp); err != nil {
		return err
	}
	if fua {
		p.plain, p.fua = p.plain+p.fua, 0
	}

	p.latency.histograms[OpWrite].add(p.began, p.plain)
	p.plain = 0
	return nil
}

// stored records writes that Await has yet to acknowledge.
func (p *turn) stored(began time.Duration, ops []target.WriteOp) {
	if p.plain+p.fua == 0 {
		p.began = began
	}
	plain, fua := succeeded(ops)
	p.plain, p.fua = p.plain+plain, p.fua+fua
}

// WriteAt implements target.Device.
func (p *turn) WriteAt(b []byte, off int64, fua bool) error { return p.writeAt(p, b, off, fua) }

// WriteBatch implements target.BatchWriter.
func (p *turn) WriteBatch(ops []target.WriteOp) { p.writeBatch(p, ops) }

// WriteZeroes implements target.Device.
func (p *turn) WriteZeroes(off, n int64, flags target.ZeroFlags) error {
	return p.writeZeroes(p, off, n, flags)
}

// Trim implements target.Device.
func (p *turn) Trim(off, n int64, fua bool) error { return p.trim(p, off, n, fua) }

// Flush implements target.Device.
func (p *turn) Flush() error { return p.flush(p.queued.HungUp) }
