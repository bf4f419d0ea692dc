package iscsi

import (
	"sync"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi/scsi"
	"github.com/weirstor/weir/target/iscsi/wire"
)

// taskState is the stage that a SCSI command has reached.
type taskState uint8

const (
	collecting taskState = iota // waits for data-out
	receiving                   // the reader is storing data-out
	queued                      // waits for its share of the budget
	running                     // submitted for execution
)

// task is one SCSI command of a session, from its command PDU to its response.
//
// Invariant: conn.mu guards state and aborted. The other fields belong to the goroutine that
// currently owns the task: the reader while it collects data, and then the goroutine that executes
// it.
type task struct {
	c   *conn
	op  scsi.Op
	itt uint32

	ticket target.Ticket // held by a command that may write outside a batch

	isRead, isWrite bool
	immediate       bool
	edtl            int // expected data transfer length, in bytes

	buf *buffer // data-out or data-in
	out []byte  // data-out; its length is takes once all data has arrived

	// Data-out. Offsets count from the start of the command's data.
	takes       int    // bytes that the command consumes
	got         int    // bytes received
	dataSN      uint32 // next expected DataSN of unsolicited data
	unsolicited bool   // more unsolicited data will come
	asked       int    // offset up to which data has been solicited
	r2tSN       uint32
	bursts      [ourMaxR2T]burst // outstanding R2Ts, oldest first
	nBursts     int

	sense [2 + scsi.SenseMax]byte // length and sense data of the answer

	dataIn  uint32 // data-in PDUs sent
	granted int64  // bytes of the budget that the task holds
	wants   int64  // bytes of the budget that it is waiting for

	// Guarded by conn.mu.
	state   taskState
	aborted []*abort // the aborts that wait for this task; if any, no response is sent
}

// burst is the data that one R2T asks for.
type burst struct {
	ttt       uint32
	next, end int
	dataSN    uint32
}

var taskPool = sync.Pool{New: func() any { return new(task) }}

func newTask(c *conn, h *wire.Header) *task {
	t := taskPool.Get().(*task)
	t.c, t.itt = c, h.ITT()
	t.isRead, t.isWrite = h.Flags()&wire.CommandRead != 0, h.Flags()&wire.CommandWrite != 0
	t.immediate = h.Immediate()
	t.edtl = int(h.Word(wire.OffEDTL))
	return t
}

// free returns t to the pool. No references to t may remain.
func (t *task) free() {
	t.buf.release()
	t.c, t.buf, t.out = nil, nil, nil
	t.takes, t.got, t.dataSN, t.unsolicited, t.asked, t.r2tSN, t.nBursts = 0, 0, 0, false, 0, 0, 0
	t.dataIn, t.granted, t.wants, t.state, t.aborted = 0, 0, 0, collecting, nil
	t.op.In, t.op.Preempted = nil, nil
	taskPool.Put(t)
}

// expects returns how many bytes of data-out the initiator has announced.
func (t *task) expects() int {
	if t.isWrite {
		return t.edtl
	}
	return 0
}

// dataInLimit returns how many bytes of data-in the initiator accepts.
func (t *task) dataInLimit() int {
	if t.isRead && !t.isWrite {
		return t.edtl
	}
	return 0
}

// abort tracks a request that aborts commands, such as a task management function or a logout. done
// runs when the last of those commands has ended, at which point the request can be answered.
type abort struct {
	mu      sync.Mutex
	pending int
	done    func()
}

func newAbort(done func()) *abort { return &abort{pending: 1, done: done} }

func (a *abort) add() {
	a.mu.Lock()
	a.pending++
	a.mu.Unlock()
}

// end decrements the pending count and runs done when it reaches zero. It is called once per
// aborted command, and once by the requester after it has added all commands.
func (a *abort) end() {
	a.mu.Lock()
	a.pending--
	last := a.pending == 0
	a.mu.Unlock()
	if last {
		a.done()
	}
}
