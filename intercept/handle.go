package intercept

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

var (
	_ target.Device      = (*Handle)(nil)
	_ target.BatchWriter = (*Handle)(nil)
	_ target.Queuer      = (*Handle)(nil)
)

// Handle is the device through which hosts access a volume. It stays the same when the volume moves
// to another group. During a move all writes must use the Handle, which tracks the blocks that they
// change and briefly blocks them at the end.
type Handle struct {
	volume     atomic.Pointer[Volume]      // changes only while no writer is inside the gate
	regrouping atomic.Pointer[dirtyBlocks] // nil unless a move is in progress
	gate       writeGate
	intakes    target.Intakes
}

// Handle returns the device to give to frontends.
func (v *Volume) Handle() *Handle { return v.handle }

// Volume returns the volume in its present group.
func (h *Handle) Volume() *Volume { return h.volume.Load() }

// Size implements target.Device.
func (h *Handle) Size() int64 { return h.Volume().Size() }

// BlockSize implements target.Device.
func (h *Handle) BlockSize() int { return h.Volume().BlockSize() }

// ReadOnly implements target.Device.
func (h *Handle) ReadOnly() bool { return false }

// Fenced reports whether writes fail with target.ErrFenced. The iSCSI target then reports write
// protection.
func (h *Handle) Fenced() bool { return errors.Is(h.Volume().group.Err(), target.ErrFenced) }

// Outdated reports whether the volume's group was marked with MarkOutdated. The iSCSI target then
// reports that the unit is not ready.
func (h *Handle) Outdated() bool { return h.Volume().group.outdated.Load() }

var errOutdated = fmt.Errorf("%w, and the content is outdated", target.ErrFenced)

// Waiting implements target.Queuer.
func (h *Handle) Waiting() bool { return h.gate.busy.Load() || h.Volume().Waiting() }

// Intakes implements target.Queuer.
func (h *Handle) Intakes() *target.Intakes { return &h.intakes }

// follow runs a call that bypasses the gate, and repeats it if the volume moved to another group
// meanwhile.
func (h *Handle) follow(call func(*Volume) error) error {
	for {
		v := h.Volume()
		if err := call(v); h.Volume() == v {
			return err
		}
	}
}

// ReadAt implements target.Device.
func (h *Handle) ReadAt(p []byte, off int64) error {
	if h.Outdated() {
		return errOutdated
	}
	return h.follow(func(v *Volume) error { return v.ReadAt(p, off) })
}

// Extents implements target.Device.
func (h *Handle) Extents(off, n int64) (list []target.Extent, err error) {
	if h.Outdated() { // a client does not read the ranges that are reported as zeroes
		return nil, errOutdated
	}
	err = h.follow(func(v *Volume) (err error) {
		list, err = v.Extents(off, n)
		return err
	})
	return list, err
}

// Flush implements target.Device.
func (h *Handle) Flush() error { return h.follow((*Volume).Flush) }

// wrote marks a range as dirty for the move in progress. It must be called after every write, even
// a failed one, and before the writer leaves the gate. A move that starts later finds the write in
// the volume.
func (h *Handle) wrote(off, n int64) {
	if u := h.regrouping.Load(); u != nil {
		u.add(off, n)
	}
}

func (h *Handle) wroteAll(ops []target.WriteOp) {
	for i := range ops {
		h.wrote(ops[i].Off, int64(len(ops[i].Data)))
	}
}

// enter starts a write for a caller that has no turn. If it returns nil, the caller is inside the
// gate and writes directly to the volume. During a move it returns a turn, which the caller writes
// to and then finishes, so that the wait for stable storage happens outside the gate.
func (h *Handle) enter() *handleTurn {
	t := h.gate.enter()
	if t == nil && h.regrouping.Load() == nil {
		return nil
	}
	return &handleTurn{Handle: h, taken: true, ticket: t}
}

// write runs call, which writes to [off, off+n).
func (h *Handle) write(off, n int64, fua bool, call func(target.Device) error) error {
	if t := h.enter(); t != nil {
		return t.finish(call(t), fua)
	}
	defer h.gate.leave(nil)
	defer h.wrote(off, n)
	return call(h.Volume())
}

// WriteAt implements target.Device.
func (h *Handle) WriteAt(p []byte, off int64, fua bool) error {
	return h.write(off, int64(len(p)), fua, func(d target.Device) error { return d.WriteAt(p, off, fua) })
}

// WriteZeroes implements target.Device.
func (h *Handle) WriteZeroes(off, n int64, flags target.ZeroFlags) error {
	return h.write(off, n, flags&target.ZeroFUA != 0, func(d target.Device) error { return d.WriteZeroes(off, n, flags) })
}

// Trim implements target.Device.
func (h *Handle) Trim(off, n int64, fua bool) error {
	return h.write(off, n, fua, func(d target.Device) error { return d.Trim(off, n, fua) })
}

// WriteBatch implements target.BatchWriter.
func (h *Handle) WriteBatch(ops []target.WriteOp) {
	t := h.enter()
	if t == nil {
		h.Volume().WriteBatch(ops)
		h.wroteAll(ops)
		h.gate.leave(nil)
		return
	}

	t.WriteBatch(ops)
	err := t.finish(nil, slices.ContainsFunc(ops, func(op target.WriteOp) bool { return op.FUA }))
	for i := range ops {
		if ops[i].Err == nil {
			ops[i].Err = err
		}
	}
}

// handleTurn is a target.Turn that queues first at the gate and then in the log of the volume's
// current group.
type handleTurn struct {
	*Handle
	hungUp func() bool

	taken  bool    // gate.enter has been called
	ticket *ticket // the result of gate.enter
	joined bool    // inner.Take has been called

	at    *Volume // the volume that inner belongs to
	inner target.Turn
}

// Turn implements target.Queuer.
func (h *Handle) Turn(hungUp func() bool) target.Turn { return &handleTurn{Handle: h, hungUp: hungUp} }

// Take implements target.Turn.
func (t *handleTurn) Take() {
	if !t.taken {
		t.taken, t.ticket = true, t.gate.enter()
	}
	if t.ticket == nil {
		t.join()
	}
}

// join takes the turn in the log. The caller must be inside the gate.
func (t *handleTurn) join() {
	if v := t.Volume(); v != t.at {
		t.at, t.inner = v, v.Turn(t.hungUp)
	}
	t.inner.Take()
	t.joined = true
}

// admit waits until inner may be written to.
func (t *handleTurn) admit() error {
	if !t.taken {
		t.Take()
	}
	if t.joined {
		return nil
	}

	if t.ticket != nil {
		<-t.ticket.admitted
		if t.hungUp != nil && t.hungUp() {
			return deviceError(wal.ErrHungUp)
		}
	}

	t.join()
	return nil
}

// Leave implements target.Turn.
func (t *handleTurn) Leave() {
	if t.joined {
		t.inner.Leave()
	}
	if t.taken {
		t.gate.leave(t.ticket)
	}
	t.taken, t.ticket, t.joined = false, nil, false
}

// Await implements target.Turn. If the volume has moved since the writes, they are already durable
// in the new group.
func (t *handleTurn) Await(fua bool) error {
	if t.inner == nil {
		return nil
	}
	if t.Volume() == t.at {
		if err := t.inner.Await(fua); t.Volume() == t.at {
			return err
		}
	}
	return t.Flush()
}

// Flush implements target.Device.
func (t *handleTurn) Flush() error {
	return t.follow(func(v *Volume) error { return v.flush(t.hungUp) })
}

func (t *handleTurn) finish(err error, fua bool) error {
	t.Leave()
	if err != nil {
		return err
	}
	return t.Await(fua)
}

// WriteAt implements target.Device.
func (t *handleTurn) WriteAt(p []byte, off int64, fua bool) error {
	if err := t.admit(); err != nil {
		return err
	}
	defer t.wrote(off, int64(len(p)))
	return t.inner.WriteAt(p, off, fua)
}

// WriteZeroes implements target.Device.
func (t *handleTurn) WriteZeroes(off, n int64, flags target.ZeroFlags) error {
	if err := t.admit(); err != nil {
		return err
	}
	defer t.wrote(off, n)
	return t.inner.WriteZeroes(off, n, flags)
}

// Trim implements target.Device.
func (t *handleTurn) Trim(off, n int64, fua bool) error {
	if err := t.admit(); err != nil {
		return err
	}
	defer t.wrote(off, n)
	return t.inner.Trim(off, n, fua)
}

// WriteBatch implements target.BatchWriter.
func (t *handleTurn) WriteBatch(ops []target.WriteOp) {
	if err := t.admit(); err != nil {
		for i := range ops {
			ops[i].Err = err
		}
		return
	}
	t.inner.WriteBatch(ops)
	t.wroteAll(ops)
}

// writeGate can block the writes to one volume before they have chosen a log. Blocked writers are
// then admitted one at a time in arrival order, and no later writer overtakes them (guarantee G12).
// The zero value is an open gate. It calls no other component.
type writeGate struct {
	busy atomic.Bool // the gate is held or has a queue

	mu     sync.Mutex
	held   bool
	inside int           // number of admitted writers that have not left
	empty  chan struct{} // closed when inside reaches 0; nil if nobody waits for that
	queue  []*ticket     // the first ticket may already be admitted
}

// ticket represents a writer in the queue of a writeGate.
type ticket struct {
	admitted chan struct{} // closed when the writer is admitted
	inside   bool
}

// enter admits the caller and returns nil, or queues it and returns a ticket to wait on. It never
// blocks. In both cases the caller must call leave.
func (g *writeGate) enter() *ticket {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.busy.Load() {
		g.inside++
		return nil
	}
	t := &ticket{admitted: make(chan struct{})}
	g.queue = append(g.queue, t)
	return t
}

// leave ends a write. t is the result of enter.
func (g *writeGate) leave(t *ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t == nil || t.inside {
		g.inside--
	}
	if i := slices.Index(g.queue, t); i >= 0 {
		g.queue = slices.Delete(g.queue, i, i+1)
	}
	if g.busy.Load() {
		g.serveLocked()
	}
}

// hold blocks new writers until release is called. The returned channel is closed when all admitted
// writers have left.
func (g *writeGate) hold() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	empty := make(chan struct{})
	g.held, g.empty = true, empty
	g.serveLocked()
	return empty
}

func (g *writeGate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held, g.empty = false, nil
	g.serveLocked()
}

func (g *writeGate) serveLocked() {
	if g.empty != nil && g.inside == 0 {
		close(g.empty)
		g.empty = nil
	}
	if !g.held && len(g.queue) > 0 && !g.queue[0].inside {
		g.queue[0].inside = true
		g.inside++
		close(g.queue[0].admitted)
	}
	g.busy.Store(g.held || len(g.queue) > 0)
}
