package intercept

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// turn implements target.Turn, through which a frontend submits several requests that arrived together. Reads go directly to
// the embedded Volume.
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
