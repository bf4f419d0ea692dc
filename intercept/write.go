package intercept

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

const (
	// recordBytesMax is the largest write that is logged atomically as one record. A longer write
	// is split into several records, and a crash may keep only a prefix of them.
	recordBytesMax = 4 << 20
	batchRecords   = 256  // most records in one batch
	zeroRecordMin  = 4096 // an all-zero write of at least this many bytes is logged without its payload
)

// writer holds the reusable state of one write call.
type writer struct {
	batch wal.Batch
	one   [1]target.WriteOp
	ops   []*target.WriteOp // the op of each record of the batch
	tags  []classify.Tag    // the tag of each record, of which the log stores only a part
	bytes int64             // size of the batch
	turn  *turn             // the calling frontend's turn; nil if the call takes its own
	fua   bool              // the whole call must reach stable storage

	last   ident.Seq // last sequence number that the call has logged
	logged int64     // bytes
}

func (v *Volume) newWriter(p *turn) *writer {
	w, ok := v.writers.Get().(*writer)
	if !ok {
		w = new(writer)
	}
	if w.turn = p; p != nil {
		w.batch.Turn = &p.queued
	}
	return w
}

func (w *writer) reset() {
	clear(w.batch.Records)
	clear(w.ops)
	w.batch.Records, w.ops, w.tags, w.bytes = w.batch.Records[:0], w.ops[:0], w.tags[:0], 0
}

// done clears w's references and returns it to the pool.
func (w *writer) done(v *Volume) {
	w.reset()
	w.one[0] = target.WriteOp{}
	w.batch.Context, w.batch.Turn, w.turn = nil, nil, nil
	w.fua, w.last, w.logged = false, 0, 0
	v.writers.Put(w)
}

// write logs ops for v. See Volume.WriteBatch.
func (w *writer) write(v *Volume, ops []target.WriteOp) {
	began := clock()
	for i := range ops {
		op := &ops[i]
		if op.Err = v.checkWrite(op.Off, int64(len(op.Data))); op.Err == nil {
			w.add(v, op)
		}
	}

	w.submit(v, false)
	err := w.await(v)
	for i := range ops {
		if ops[i].Err == nil {
			ops[i].Err = err
		}
	}

	if w.turn != nil {
		w.turn.stored(began, ops)
		return
	}

	plain, fua := succeeded(ops)
	v.latency.histograms[OpWrite].add(began, plain+fua)
}

// succeeded counts the ops without an error.
func succeeded(ops []target.WriteOp) (plain, fua int) {
	for i := range ops {
		switch {
		case ops[i].Err != nil:
		case ops[i].FUA:
			fua++
		default:
			plain++
		}
	}
	return plain, fua
}

// add puts the records of op into the batch, and submits the batch whenever it is full.
func (w *writer) add(v *Volume, op *target.WriteOp) {
	piece := v.group.recordMax
	for at := int64(0); at < int64(len(op.Data)); {
		n := min(int64(len(op.Data))-at, piece)
		data := op.Data[at : at+n]
		rec := wal.Record{Kind: wal.KindWrite, Volume: v.number, Off: op.Off + at, Len: n, Payload: data}
		tag := v.tagger.Tag(data, rec.Off)
		if tag.Class() == classify.ZeroBlock && n >= zeroRecordMin && leaf.IsZero(data) {
			rec.Kind, rec.Payload = wal.KindZero, nil
		}
		v.stats.wrote(tag, n)
		w.append(v, rec, tag, op, op.FUA)
		at += n
	}
}

// append puts rec, which belongs to op, into the batch.
func (w *writer) append(v *Volume, rec wal.Record, tag classify.Tag, op *target.WriteOp, fua bool) {
	room := wal.RecordBytes(int64(len(rec.Payload)))
	if len(w.ops) >= batchRecords || w.bytes+room > v.group.batchMax {
		w.submit(v, true)
	}
	rec.Tag = uint8(tag)
	w.batch.Records = append(w.batch.Records, rec)
	w.ops, w.tags = append(w.ops, op), append(w.tags, tag)
	w.bytes += room
	w.fua = w.fua || fua
}

// submit logs the batch and, on failure, sets the error of its ops. If more is true, the call keeps
// its turn in the log.
func (w *writer) submit(v *Volume, more bool) {
	if len(w.ops) == 0 {
		return
	}

	w.batch.More = more || w.turn != nil

	if err := w.log(v); err != nil {
		err = deviceError(err)
		for _, op := range w.ops {
			op.Err = err
		}
	} else {
		w.last, w.logged = w.batch.Last(), w.logged+w.bytes
	}

	w.reset()
}

// log reserves the batch's place in the log, writes it, inserts it into the active layer, and marks
// it complete.
func (w *writer) log(v *Volume) error {
	g, b := v.group, &w.batch
	if err := g.log.Reserve(b); err != nil {
		return err
	}

	err := g.log.Write(b)
	if err == nil {
		insert(b.Context.(*layer), v.number, b.Records, w.tags)
		v.noteSupplied(b.Records)
	}

	g.activity.note()
	if most := g.log.Limit() / 4; b.Since.Bytes >= min(g.opt.EpochBytes, most) || b.Since.Records*g.opt.Pool.recordCost >= most {
		g.sealer.requestSeal()
	}
	if cerr := g.log.Complete(b); err == nil {
		err = cerr
	}
	return err
}

// await waits until the logged writes may be acknowledged. If the frontend has a turn, the wait is
// deferred to turn.Await.
func (w *writer) await(v *Volume) error {
	if w.last == 0 {
		return nil
	}
	if w.turn != nil {
		w.turn.last, w.turn.unthrottled = w.last, w.turn.unthrottled+w.logged
		return nil
	}
	return v.awaitAck(w.last, w.logged, w.fua, nil)
}

// insert adds the records of one volume to l, which makes them visible to readers.
func insert(l *layer, number uint32, recs []wal.Record, tags []classify.Tag) {
	v := l.writable(number)
	m := v.active.Load()
	var host, payload, expected int64
	for i := range recs {
		r := &recs[i]
		m.Insert(extent.Entry{Pos: r.Pos, Payload: uint32(len(r.Payload)), Tag: uint32(tags[i])}, r.Off, r.Len)
		host, expected = host+r.Len, expected+tags[i].Estimate(r.Len)
		payload += int64(len(r.Payload))
	}

	v.hostBytes.Add(host)
	v.payload.Add(payload)
	v.expected.Add(expected)
}

// zero logs that [off, off+n) reads as zeroes.
func (v *Volume) zero(p *turn, off, n int64, flags wal.Flags, fua bool) error {
	if err := v.checkWrite(off, n); err != nil || n == 0 {
		return err
	}

	w := v.newWriter(p)
	defer w.done(v)

	tag := v.tagger.TagZero(off, n)
	w.append(v, wal.Record{Kind: wal.KindZero, Flags: flags, Volume: v.number, Off: off, Len: n}, tag, &w.one[0], fua)
	w.batch.Frees = true
	w.submit(v, false)
	w.batch.Frees = false

	if err := w.one[0].Err; err != nil {
		return err
	}
	return w.await(v)
}

// deviceError maps an error of the log to the errors that a target.Device returns.
func deviceError(err error) error {
	switch {
	case errors.Is(err, wal.ErrFull):
		return fmt.Errorf("%w: %w", target.ErrNoSpace, err)
	case errors.Is(err, wal.ErrClosed), errors.Is(err, wal.ErrHungUp):
		return fmt.Errorf("%w: %w", target.ErrClosed, err)
	case errors.Is(err, target.ErrFenced), errors.Is(err, target.ErrClosed):
		return err
	}
	return fmt.Errorf("%w: %w", target.ErrIO, err)
}

// A host cannot detect that the gateway has lost its page cache. It treats every acknowledged write
// as stored, and its next flush succeeds because there is nothing left to sync. Writes are
// therefore made durable before they are acknowledged, unless the user has enabled cached writes
// for the volume.

// Cached reports whether writes without FUA are acknowledged before they are on stable storage.
func (v *Volume) Cached() bool { return v.cached.Load() }

// SetCached turns cached writes on or off; they are off by default. When they are on, a write
// without FUA is acknowledged as soon as it is in the log's page cache. It then survives a crash of
// the process, but survives a power loss only after a later Flush has returned. When they are off,
// every acknowledged write is on stable storage, including those acknowledged before this call. The
// setting is not persistent; see Options.Cached.
func (v *Volume) SetCached(on bool) error {
	v.cached.Store(on)
	if on {
		return nil
	}
	// A writer that saw the old value had already completed its write, so the watermark covers it.
	if err := v.group.log.Sync(v.group.log.Watermark()); err != nil {
		return fmt.Errorf("volume %q: %w", v.name, deviceError(err))
	}
	return nil
}

// awaitAck blocks until n bytes of writes that end at seq may be acknowledged: they are as durable
// as promised, and all throttling delays have passed. hungUp may be nil.
func (v *Volume) awaitAck(seq ident.Seq, n int64, fua bool, hungUp func() bool) (err error) {
	g, large := v.group, n >= largeWriteBytes
	if large {
		g.floodThrottle.wroteLarge(&v.flood)
	}

	switch {
	case fua:
		err = g.durable(&v.flood, seq, hungUp)
	case !v.cached.Load():
		if n < fair.LargeBytes {
			g.noteFlush()
		}
		err = g.floodThrottle.sync(&v.flood, seq)
	case g.log.NeedsSync():
		large, err = true, g.log.SyncOldest()
	}

	if err != nil {
		return deviceError(err)
	}

	var wait time.Duration
	if large {
		wait = max(g.disk.Pause(), v.flood.pause())
	}
	if g.destageThrottle.on.Load() {
		wait = max(wait, g.destageThrottle.wait(n, &v.throttleSchedule, len(g.stacks.table.Load().volumes), time.Now()))
	}

	time.Sleep(wait)
	g.replicationThrottle.delay(n)
	return v.check(0, 0) // if the volume was deleted meanwhile, its image may have been released without these writes
}

// largeWriteBytes is the size from which a batch of writes is subject to the pauses that share the
// disk fairly.
const largeWriteBytes = 64 << 10

// durable waits until all records up to seq are on stable storage and, in sync mode, committed. own
// belongs to the volume that waits, and is nil for the whole group.
func (g *Group) durable(own *flood, seq ident.Seq, hungUp func() bool) error {
	g.noteFlush()
	if err := g.floodThrottle.sync(own, seq); err != nil {
		return err
	}
	return g.commitWaits.await(seq, hungUp)
}
