package nodequery

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// partsAhead is how many parts a query computes before they are requested.
const partsAhead = 4

// answer holds the parts of a query's answer until the caller has received them. One goroutine
// writes it, and waits while it is ahead of the requests.
type answer struct {
	ctx    context.Context // ends when the answer is no longer needed
	cancel context.CancelFunc
	idle   *time.Timer // calls cancel
	filled []byte      // the start of the next part; used only by the writer

	work     context.Context         // of the query's function; ends with ctx or stop
	stop     context.CancelCauseFunc // makes the query fail with the cause
	computed chan struct{}           // closed when the function has returned

	mu struct {
		sync.Mutex
		changed  chan struct{}     // closed and replaced when a waiter may continue
		parts    map[uint64][]byte // from received up to written
		written  uint64            // number of parts
		received uint64            // number of parts
		wanted   uint64            // the highest part that was requested
		progress api.Progress
		finished bool
		problem  []byte
	}
}

func newAnswer() *answer {
	a := &answer{computed: make(chan struct{})}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.work, a.stop = context.WithCancelCause(a.ctx)
	a.idle = time.AfterFunc(idleMax, a.cancel)
	a.mu.changed = make(chan struct{})
	a.mu.parts = map[uint64][]byte{}
	return a
}

func (a *answer) report(p api.Progress) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.progress = p
}

func (a *answer) Write(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for a.filled = append(a.filled, p...); len(a.filled) > partBytes; a.filled = a.filled[partBytes:] {
		if !a.awaitLocked(a.work, func() bool { return a.mu.written <= a.mu.wanted+partsAhead }) {
			break
		}
		a.addLocked(a.filled[:partBytes])
	}

	if err := a.work.Err(); err != nil {
		return 0, err
	}
	return len(p), nil
}

// finish adds the last part. err is the query's error.
func (a *answer) finish(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.ctx.Err() != nil {
		return // a caller that is still there starts the query again
	}
	if a.work.Err() != nil && err != nil {
		err = context.Cause(a.work)
	}
	if err != nil {
		a.mu.problem, _ = json.Marshal(api.ProblemOf(err)) // it has only text and a number
	}
	a.mu.finished = true
	a.addLocked(a.filled)
}

func (a *answer) addLocked(part []byte) {
	if a.mu.written >= a.mu.received {
		a.mu.parts[a.mu.written] = part
	}
	a.mu.written++
	a.notifyLocked()
}

// read returns a part. The reply is pending if ctx ends first.
func (a *answer) read(ctx context.Context, part, received uint64) *rpc.AnswerReply {
	a.idle.Reset(idleMax)
	a.mu.Lock()
	defer a.mu.Unlock()

	a.mu.wanted = max(a.mu.wanted, part)
	a.mu.received = max(a.mu.received, received)
	for number := range a.mu.parts {
		if number < a.mu.received {
			delete(a.mu.parts, number)
		}
	}
	a.notifyLocked()

	if !a.awaitLocked(ctx, func() bool { return part < a.mu.written || a.mu.finished }) {
		return pendingReply(a.mu.progress)
	}

	reply := &rpc.AnswerReply{Data: a.mu.parts[part]}
	if a.mu.finished && part >= a.mu.written-1 {
		reply.Last = true
		reply.Problem = a.mu.problem
	}
	return reply
}

func pendingReply(progress api.Progress) *rpc.AnswerReply {
	reply := &rpc.AnswerReply{Pending: true}
	if progress.What != "" {
		reply.Progress, _ = json.Marshal(progress) // it has only text and numbers
	}
	return reply
}

// awaitLocked releases the lock until isReady returns true. It returns false if ctx ends first.
func (a *answer) awaitLocked(ctx context.Context, isReady func() bool) bool {
	for !isReady() {
		if ctx.Err() != nil {
			return false
		}

		changed := a.mu.changed
		a.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		a.mu.Lock()
	}
	return true
}

func (a *answer) notifyLocked() {
	close(a.mu.changed)
	a.mu.changed = make(chan struct{})
}
