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

	w.turn = p
	if p != nil {
		w.batch.Turn = &p.queued
	}
	return w
}

func (w *writer) reset() {
	clear(w.batch.Records)
	clear(w.ops)
	w.batch.Records = w.batch.Records[:0]
	w.ops = w.ops[:0]
	w.tags = w.tags[:0]
	w.bytes = 0
}

// done clears w's references and returns it to the pool.
func (w *writer) done(v *Volume) {
	w.reset()
	w.one[0] = target.WriteOp{}
	w.batch.Context = nil
	w.batch.Turn = nil
	w.turn = nil
	w.fua = false
	w.last = 0
	w.logged = 0
	v.writers.Put(w)
}

// write logs ops for volume. See Volume.WriteBatch.
func (w *writer) write(volume *Volume, ops []target.WriteOp) {
	began := clock()
	for i := range ops {
		op := &ops[i]
		op.Err = volume.checkWrite(op.Off, int64(len(op.Data)))
		if op.Err == nil {
			w.add(volume, op)
		}
	}

	// All ops share one wait, so its failure is that of every op that was logged.
	w.submit(volume, false)
	err := w.await(volume)
	for i := range ops {
		if ops[i].Err == nil {
			ops[i].Err = err
		}
	}

	// With a turn, the writes are acknowledged later, so their latency is not known yet.
	if w.turn != nil {
		w.turn.stored(began, ops)
		return
	}

	plain, fua := succeeded(ops)
	volume.latency.histograms[OpWrite].add(began, plain+fua)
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

// add puts the records of request into the batch, and submits the batch whenever it is full.
func (w *writer) add(volume *Volume, request *target.WriteOp) {
	piece := volume.group.recordMax
	for at := int64(0); at < int64(len(request.Data)); {
		length := min(int64(len(request.Data))-at, piece)
		data := request.Data[at : at+length]
		rec := wal.Record{Kind: wal.KindWrite, Volume: volume.number, Off: request.Off + at, Len: length, Payload: data}

		// The tag is only a prediction, so the content is checked before the payload is dropped.
		tag := volume.tagger.Tag(data, rec.Off)
		if tag.Class() == classify.ZeroBlock && length >= zeroRecordMin && leaf.IsZero(data) {
			rec.Kind = wal.KindZero
			rec.Payload = nil
		}

		volume.stats.wrote(tag, length)
		w.append(volume, rec, tag, request, request.FUA)
		at += length
	}
}

// append puts rec, which belongs to op, into the batch.
func (w *writer) append(v *Volume, rec wal.Record, tag classify.Tag, op *target.WriteOp, fua bool) {
	size := wal.RecordBytes(int64(len(rec.Payload)))
	if len(w.ops) >= batchRecords || w.bytes+size > v.group.batchMax {
		w.submit(v, true)
	}

	rec.Tag = uint8(tag)
	w.batch.Records = append(w.batch.Records, rec)
	w.ops = append(w.ops, op)
	w.tags = append(w.tags, tag)
	w.bytes += size
	w.fua = w.fua || fua
}

// submit logs the batch and, on failure, sets the error of its ops. If more is true, the call keeps
// its turn in the log.
func (w *writer) submit(volume *Volume, more bool) {
	if len(w.ops) == 0 {
		return
	}

	w.batch.More = more || w.turn != nil

	if err := w.log(volume); err != nil {
		err = deviceError(err)
		for _, op := range w.ops {
			op.Err = err
		}
	} else {
		w.last = w.batch.Last()
		w.logged += w.bytes
	}

	w.reset()
}

// log reserves the batch's place in the log, writes it, inserts it into the active layer, and marks
// it complete.
func (w *writer) log(volume *Volume) error {
	group := volume.group
	batch := &w.batch
	if err := group.log.Reserve(batch); err != nil {
		return err
	}

	// Readers follow the layer's entries into the log, so the data must be there first.
	writeErr := group.log.Write(batch)
	if writeErr == nil {
		insert(batch.Context.(*layer), volume.number, batch.Records, w.tags)
		volume.noteSupplied(batch.Records)
	}

	// Log space is freed by whole layers, so an epoch ends when it takes a quarter of the log.
	group.activity.note()
	quarter := group.log.Limit() / 4
	manyBytes := batch.Since.Bytes >= min(group.opt.EpochBytes, quarter)
	manyRecords := batch.Since.Records*group.opt.Pool.recordCost >= quarter
	if manyBytes || manyRecords {
		group.sealer.requestSeal()
	}

	// Later batches wait for this one, so it is completed even after a failed write.
	completeErr := group.log.Complete(batch)
	if writeErr != nil {
		return writeErr
	}
	return completeErr
}

// await waits until the logged writes may be acknowledged. If the frontend has a turn, the wait is
// deferred to turn.Await.
func (w *writer) await(v *Volume) error {
	if w.last == 0 {
		return nil
	}
	if w.turn != nil {
		w.turn.last = w.last
		w.turn.unthrottled += w.logged
		return nil
	}
	return v.awaitAck(w.last, w.logged, w.fua, nil)
}

// insert adds the records of one volume to l, which makes them visible to readers.
func insert(l *layer, number uint32, recs []wal.Record, tags []classify.Tag) {
	volume := l.writable(number)
	active := volume.active.Load()

	var host, payload, expected int64
	for i := range recs {
		r := &recs[i]
		active.Insert(extent.Entry{Pos: r.Pos, Payload: uint32(len(r.Payload)), Tag: uint32(tags[i])}, r.Off, r.Len)
		host += r.Len
		expected += tags[i].Estimate(r.Len)
		payload += int64(len(r.Payload))
	}

	volume.hostBytes.Add(host)
	volume.payload.Add(payload)
	volume.expected.Add(expected)
}

// zero logs that [off, off+n) reads as zeroes.
func (v *Volume) zero(p *turn, off, n int64, flags wal.Flags, fua bool) error {
	if err := v.checkWrite(off, n); err != nil || n == 0 {
		return err
	}

	call := v.newWriter(p)
	defer call.done(v)

	tag := v.tagger.TagZero(off, n)
	record := wal.Record{Kind: wal.KindZero, Flags: flags, Volume: v.number, Off: off, Len: n}
	call.append(v, record, tag, &call.one[0], fua)
	call.batch.Frees = true
	call.submit(v, false)
	call.batch.Frees = false

	if err := call.one[0].Err; err != nil {
		return err
	}
	return call.await(v)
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

// awaitAck blocks until the writes that end at seq, which have size bytes, may be acknowledged:
// they are as durable as promised, and all throttling delays have passed. hungUp may be nil.
func (v *Volume) awaitAck(seq ident.Seq, size int64, fua bool, hungUp func() bool) (err error) {
	group := v.group
	large := size >= largeWriteBytes
	if large {
		group.floodThrottle.wroteLarge(&v.flood)
	}

	// A cached write needs no sync of its own. It helps to sync a backlog, and then counts as
	// large.
	switch {
	case fua:
		err = group.durable(&v.flood, seq, hungUp)
	case !v.cached.Load():
		if size < fair.LargeBytes {
			group.noteFlush()
		}
		err = group.floodThrottle.sync(&v.flood, seq)
	case group.log.NeedsSync():
		large = true
		err = group.log.SyncOldest()
	}

	if err != nil {
		return deviceError(err)
	}

	// The pauses for the local disk overlap, so only the longest one is taken.
	var wait time.Duration
	if large {
		wait = max(group.disk.Pause(), v.flood.pause())
	}
	if group.destageThrottle.on.Load() {
		volumes := len(group.stacks.table.Load().volumes)
		wait = max(wait, group.destageThrottle.wait(size, &v.throttleSchedule, volumes, time.Now()))
	}

	time.Sleep(wait)
	group.replicationThrottle.delay(size)

	// If the volume was deleted meanwhile, its image may have been released without these writes.
	return v.check(0, 0)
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
