package nodequery

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	partBytes = 128 << 10 // of the compressed stream

	// The window is the number of parts that are requested at a time. The largest fills a line of
	// 1 Gbit/s and 100 ms.
	windowMin = 2
	windowMax = 96

	// A part that takes queueingMax longer than the quickest one is waiting behind the others, so more
	// of them would only delay the other calls on the connection.
	queueingMax = time.Second

	// partTimeout leaves time to replace a connection that is stuck.
	partTimeout = rpc.SilenceMax + 15*time.Second

	compressionWindowBytes = 2 << 20
)

// answerReader decompresses an answer.
type answerReader struct {
	*bufio.Reader
	parts   *partReader
	decoder *zstd.Decoder
}

func openAnswer(ctx context.Context, calls rpc.QueriesClient, query *rpc.AnswerRequest,
	report func(api.Progress)) (*answerReader, error) {
	id := ident.NewUUID()
	query.Stream = id[:]

	parts := &partReader{calls: calls, query: query, report: report, window: 1, quickest: partTimeout}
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

	received uint64 // number of parts
	window   int
	quickest time.Duration
	pending  []*fetch // of the parts after the received ones, in order
	fetching sync.WaitGroup

	left []byte // the unread bytes of the latest part
	err  error  // follows left
}

// fetch is the request for one part.
type fetch struct {
	reply *rpc.AnswerReply
	err   error
	took  time.Duration
	done  chan struct{}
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
	for len(r.pending) < r.window {
		r.request(r.received + uint64(len(r.pending)))
	}

	next := r.pending[0]
	<-next.done
	if next.err != nil {
		return next.err
	}

	r.pending = r.pending[1:]
	r.received++
	r.left = next.reply.GetData()

	// The window doubles in each round trip until the line is full.
	r.quickest = min(r.quickest, next.took)
	if next.took < r.quickest+queueingMax {
		r.window = min(r.window+1, windowMax)
	} else {
		r.window = max(r.window-1, windowMin)
	}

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

func (r *partReader) request(part uint64) {
	request := proto.CloneOf(r.query)
	request.Part = part
	request.Received = r.received

	f := &fetch{done: make(chan struct{})}
	r.pending = append(r.pending, f)

	r.fetching.Go(func() {
		defer close(f.done)
		began := time.Now()
		f.reply, f.err = r.await(request)
		f.took = time.Since(began)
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
		ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
		reply, err := r.calls.ReadAnswer(ctx, request, expected)
		cancel()

		switch {
		case r.ctx.Err() != nil:
			return nil, r.ctx.Err()
		case status.Code(err) == codes.Unimplemented:
			return nil, api.Advise(fmt.Errorf("%w: the provider node is too old to read files for this gateway", api.ErrConflict),
				"upgrade the nodes, or run the command at a node")
		case err != nil || !reply.GetPending():
			return reply, apierr.FromCluster(err)
		}

		var progress api.Progress
		if isFirst && json.Unmarshal(reply.GetProgress(), &progress) == nil {
			r.report(progress)
		}
	}
}

func (r *partReader) close() {
	r.cancel()
	r.fetching.Wait()

	// A node keeps no answer that has only one part.
	if r.received == 1 && r.err != nil && len(r.pending) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), cluster.CallTimeout)
	defer cancel()

	r.query.Close = true
	_, _ = r.calls.ReadAnswer(ctx, r.query) // after a failure, the node gives the query up by itself
}
