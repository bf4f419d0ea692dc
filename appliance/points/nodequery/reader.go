package nodequery

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/stall"
)

const (
	partBytes = 128 << 10 // of the compressed stream

	// partsHeldMax is how many parts a node holds for one answer. They fill a line of 1 Gbit/s and
	// 100 ms.
	partsHeldMax = 96

	// partTimeout is how long no part may arrive. It leaves time to replace a connection that is stuck.
	partTimeout = rpc.SilenceMax + 15*time.Second

	compressionWindowBytes = 2 << 20
)

// answerReader decompresses an answer.
type answerReader struct {
	*bufio.Reader
	parts   *partReader
	decoder *zstd.Decoder
}

func openAnswer(ctx context.Context, calls rpc.QueriesClient, pool *readahead.Pool, query *rpc.AnswerRequest,
	report func(api.Progress)) (*answerReader, error) {
	id := ident.NewUUID()
	query.Stream = id[:]

	parts := &partReader{calls: calls, query: query, report: report}
	parts.window = pool.NewWindow(func() int64 { return parts.readBytes })
	parts.ctx, parts.cancel = context.WithCancel(ctx)

	decoder, err := zstd.NewReader(parts, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(compressionWindowBytes))
	if err != nil {
		parts.cancel()
		return nil, err
	}
	return &answerReader{Reader: bufio.NewReader(explained{decoder, parts}), parts: parts, decoder: decoder}, nil
}

// Close ends the query at the node.
func (a *answerReader) Close() error {
	a.decoder.Close()
	a.parts.close()
	return nil
}

// explained replaces an error of the decoder by its cause.
type explained struct {
	decoder io.Reader
	parts   *partReader
}

func (e explained) Read(p []byte) (int, error) {
	n, err := e.decoder.Read(p)
	switch cause := e.parts.err; {
	case err == nil:
	case cause != nil && !errors.Is(cause, io.EOF):
		err = cause
	case !errors.Is(err, io.EOF):
		err = api.Advise(fmt.Errorf("%w: the parts of the node's answer do not fit together: %w", api.ErrDiffers, err),
			"discard what you have received, and try again")
	}
	return n, err
}

// partReader reads the parts of an answer in order. It is not safe for concurrent use.
type partReader struct {
	ctx    context.Context
	cancel context.CancelFunc
	calls  rpc.QueriesClient
	query  *rpc.AnswerRequest
	report func(api.Progress)

	window    *readahead.Window
	received  uint64   // number of parts
	readBytes int64    // of these parts
	pending   []*fetch // of the parts after the received ones, in order
	fetching  sync.WaitGroup
	arrived   atomic.Uint64 // number of parts, in any order

	left []byte // the unread bytes of the latest part
	err  error  // follows left
}

// fetch is the request for one part.
type fetch struct {
	release func() // frees the part's place in the window
	reply   *rpc.AnswerReply
	err     error
	done    chan struct{}
}

func (r *partReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.err = r.nextPart()
	}

	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

// nextPart sets r.left, and returns io.EOF or the query's error if the part is the last one.
func (r *partReader) nextPart() error {
	r.fillWindow()

	next := r.pending[0]
	<-next.done
	if next.err != nil {
		return next.err
	}

	r.pending = r.pending[1:]
	r.received++
	r.left = next.reply.GetData()
	r.readBytes += int64(len(r.left))
	next.release()

	switch {
	case !next.reply.GetLast():
		return nil
	case len(next.reply.GetProblem()) == 0:
		return io.EOF
	}

	problem := new(api.Problem)
	if err := json.Unmarshal(next.reply.GetProblem(), problem); err != nil {
		return fmt.Errorf("the node's description of an error: %w", err)
	}
	return problem
}

// fillWindow requests the parts that the window admits, so that at least one is pending. The first
// part is requested alone, because most answers have no other.
func (r *partReader) fillWindow() {
	most := partsHeldMax
	if r.received == 0 {
		most = 1
	}

	for len(r.pending) < most {
		release, ok := r.window.TryAcquire(partBytes)
		if !ok {
			return
		}
		r.requestNext(release)
	}
}

func (r *partReader) requestNext(release func()) {
	request := proto.CloneOf(r.query)
	request.Part = r.received + uint64(len(r.pending))
	request.Received = r.received

	f := &fetch{release: release, done: make(chan struct{})}
	r.pending = append(r.pending, f)

	r.fetching.Go(func() {
		defer close(f.done)
		f.reply, f.err = r.await(request)
	})
}

// await repeats a request until its part is ready.
func (r *partReader) await(request *rpc.AnswerRequest) (*rpc.AnswerReply, error) {
	// Most answers are short, and their only part must not wait behind a restore for the bandwidth
	// limit.
	isFirst := request.GetPart() == 0
	expected := rpc.ReplyBytes{Max: partBytes}
	if isFirst {
		expected.Max = 0
	}

	for {
		reply, err := r.call(request, expected)
		switch {
		case r.ctx.Err() != nil:
			return nil, r.ctx.Err()
		case err != nil || !reply.GetPending():
			return reply, apierr.FromCluster(err)
		}

		var progress api.Progress
		if isFirst && json.Unmarshal(reply.GetProgress(), &progress) == nil {
			r.report(progress)
		}
	}
}

// call makes one request. That may wait behind the other parts, for the line or for the bandwidth
// limit, so it times out only if none of them is answered.
func (r *partReader) call(request *rpc.AnswerRequest, expected rpc.ReplyBytes) (*rpc.AnswerReply, error) {
	ctx, timer := stall.WithLimit(r.ctx, partTimeout)
	defer timer.Stop()
	timer.Watch(r.arrived.Load)

	reply, err := r.calls.ReadAnswer(ctx, request, expected)
	if err == nil && !reply.GetPending() {
		r.arrived.Add(1)
	}
	return reply, timer.Explain(err)
}

func (r *partReader) close() {
	r.cancel()
	r.fetching.Wait()

	// A node keeps no answer that has only one part.
	isGone := r.received == 1 && r.err != nil && len(r.pending) == 0
	for _, f := range r.pending {
		f.release()
	}
	r.pending = nil
	if isGone {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), cluster.CallTimeout)
	defer cancel()

	r.query.Close = true
	_, _ = r.calls.ReadAnswer(ctx, r.query) // after a failure, the node gives the query up by itself
}
