package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/readahead"
)

// A Limit paces the reads of recovery points by delaying their requests, and never their replies.
// Nothing queues in a connection, so the status and commands that share it are answered at once.

const (
	// Under a limit, one read asks for about readSliceTime of data, in multiples of readSliceMin
	// bytes. Smaller replies would compress worse.
	readSliceTime = 250 * time.Millisecond
	readSliceMin  = 128 << 10

	// A read that expects less than readSliceMin, such as that of a directory, does not wait behind
	// a restore. It may exceed the limit by shortReadCredit slices, for which the restore then waits.
	shortReadCredit = 4
)

// ReplyBytes is a call option with the largest expected size of the reply to a read.
type ReplyBytes struct {
	grpc.EmptyCallOption
	Max int64
}

// readDebt is the part of a Limit that paces reads.
type readDebt struct {
	bytes float64       // requested, and not yet allowed by the rate; negative after a refund
	at    time.Time     // when bytes was computed
	turn  chan struct{} // holds an element while a long read waits for the rate, so that they go in order
}

// expectedReply returns the size that a call's reply may have, or 0 if that is unknown. isRead is
// false unless the call reads the content, the hashes or the files of a recovery point.
func expectedReply(request any, opts []grpc.CallOption) (bytes int64, isRead bool) {
	switch r := request.(type) {
	case *ReadPointRequest:
		return int64(r.GetLength()), true
	case *LeavesRequest:
		return 8 * int64(r.GetCount()), true
	case *ReadBlocksRequest, *SumBlocksRequest, *CompareBlocksRequest, *ChangedBlocksRequest, *AnswerRequest:
		for _, opt := range opts {
			if size, ok := opt.(ReplyBytes); ok {
				bytes = size.Max
			}
		}
		return bytes, true
	}
	return 0, false
}

// readLimit returns the limit on the reads from the node at addr, or nil if none is in force.
func (c *Client) readLimit(addr string) *Limit {
	traffic, limit := c.opt.Traffic, &c.opt.Line.Limit
	if traffic != nil {
		limit = traffic.limit()
	}
	if !limit.limited() {
		return nil
	}

	own := traffic != nil && limit == &traffic.Limit
	if !own && c.opt.Line.proberOf(addr).local.Load() {
		return nil
	}
	return limit
}

// ReadBytesMax returns how much one read should ask for at present, or 0 if there is no limit. A
// reply crosses the line at full speed, so a larger one would disturb other traffic.
func (c *Client) ReadBytesMax() int64 {
	limit := c.readLimit(c.Addresses()[0])
	if limit == nil {
		return 0
	}

	limit.mu.Lock()
	defer limit.mu.Unlock()
	return limit.readSliceLocked()
}

// ReadPool returns the Reads of the client's Line.
func (c *Client) ReadPool() *readahead.Pool { return c.opt.Line.Reads }

// paceRead waits until the limit allows a call, or until ctx ends. The caller must then pass the
// size of the reply to settle.
func (c *Client) paceRead(ctx context.Context, addr string, request any, opts []grpc.CallOption) (settle func(replyBytes int64)) {
	if expected, isRead := expectedReply(request, opts); isRead {
		if limit := c.readLimit(addr); limit != nil && limit.awaitRead(ctx, expected) {
			return func(replyBytes int64) { limit.chargeRead(replyBytes-expected, time.Now()) }
		}
	}
	return func(int64) {}
}

// awaitRead waits until a read may begin, and charges its expected bytes. It returns false if ctx
// ends first.
func (l *Limit) awaitRead(ctx context.Context, expected int64) bool {
	if expected >= readSliceMin {
		turn := l.readTurn()
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return false
		}
	}
	return await(func(now time.Time) (time.Duration, <-chan struct{}) { return l.takeRead(expected, now) }, ctx.Done())
}

func (l *Limit) readTurn() chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reads.turn == nil {
		l.reads.turn = make(chan struct{}, 1)
	}
	return l.reads.turn
}

// takeRead is like take, for a read that expects the given bytes.
func (l *Limit) takeRead(expected int64, now time.Time) (wait time.Duration, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	excess := l.repayLocked(now)
	if expected < readSliceMin {
		excess -= float64(shortReadCredit * l.readSliceLocked())
	}
	if excess >= 1 && l.rate > 0 {
		return max(time.Duration(excess/l.rate*float64(time.Second)), time.Microsecond), l.changedLocked()
	}

	l.reads.bytes += float64(expected)
	return 0, nil
}

// chargeRead corrects the charge for a read. bytes is negative if the reply was compressed.
func (l *Limit) chargeRead(bytes int64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads.bytes = max(l.repayLocked(now)+float64(bytes), -float64(l.readSliceLocked()))
	l.wakeLocked()
}

// repayLocked reduces the debt by the bytes that the rate has allowed meanwhile, and returns it.
func (l *Limit) repayLocked(now time.Time) float64 {
	debt := &l.reads
	if l.rate <= 0 {
		debt.bytes = 0
	}
	if elapsed := now.Sub(debt.at); elapsed > 0 {
		debt.bytes = max(debt.bytes-l.rate*elapsed.Seconds(), min(debt.bytes, 0))
		debt.at = now
	}
	return debt.bytes
}

func (l *Limit) readSliceLocked() int64 {
	return max(1, int64(l.rate*readSliceTime.Seconds())/readSliceMin) * readSliceMin
}
