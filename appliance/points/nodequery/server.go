package nodequery

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// A node runs one query for each queryMemoryBytes of its memory, within these limits. One caller
	// gets half of them.
	queryMemoryBytes = 128 << 20
	queriesMin       = 4
	queriesMax       = 32

	requestBytesMax = 256 << 10

	replyAfter = time.Second           // a call waits this long for its part
	admitPoll  = 20 * time.Millisecond // between two attempts to start a query
	idleMax    = time.Minute           // without a call, after which a query is given up
)

// Server answers the queries of gateways. It is safe for concurrent use.
type Server struct {
	handlers    []Handler
	memoryBytes int64 // of the process
	limit       int   // of the queries at a time
	log         *slog.Logger
	running     sync.WaitGroup

	mu struct {
		sync.Mutex
		cluster *cluster.Client // nil before Start and after Close
		answers map[answerKey]*answer

		computing []*answer // those whose function runs, oldest first
		isGuarded bool      // guardMemory runs
	}
}

var _ raftstore.Queries = (*Server)(nil)

// answerKey includes all that a request asks for, so that a call gets only an answer about the
// points for which it was authorized.
type answerKey struct {
	caller string
	query  [sha256.Size]byte
}

// NewServer returns a Server for a process with the given memory. It answers only after Start.
func NewServer(memoryBytes int64, log *slog.Logger, handlers ...Handler) *Server {
	s := &Server{
		handlers:    handlers,
		memoryBytes: memoryBytes,
		limit:       int(min(max(memoryBytes/queryMemoryBytes, queriesMin), queriesMax)),
		log:         log,
	}
	s.mu.answers = map[answerKey]*answer{}
	return s
}

// Start makes the server answer. c must have the rights of a node.
func (s *Server) Start(c *cluster.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.cluster = c
}

// Close ends all queries, and waits for them. Their callers continue at another node.
func (s *Server) Close() error {
	s.mu.Lock()
	s.mu.cluster = nil
	for _, a := range s.mu.answers {
		a.cancel()
	}
	s.mu.Unlock()

	s.running.Wait()
	return nil
}

// ReadAnswer implements raftstore.Queries.
func (s *Server) ReadAnswer(ctx context.Context, caller string, r *rpc.AnswerRequest) (*rpc.AnswerReply, error) {
	handler, err := s.check(r)
	if err != nil {
		return nil, err
	}

	query, err := proto.Marshal(&rpc.AnswerRequest{Stream: r.GetStream(), Query: r.GetQuery(), Input: r.GetInput(), Points: r.GetPoints()})
	if err != nil {
		return nil, err
	}

	key := answerKey{caller, sha256.Sum256(query)}
	if r.GetClose() {
		s.end(key)
		return &rpc.AnswerReply{}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, replyAfter)
	defer cancel()

	// The context is checked before each attempt, so that a call which was canceled before a close
	// does not start the query again.
	for ctx.Err() == nil {
		a, isNew, err := s.admit(key, handler, r)
		if err != nil {
			return nil, err
		}
		if a == nil {
			_ = backoff.Sleep(ctx, admitPoll) // the loop checks the context
			continue
		}

		reply := a.read(ctx, r.GetPart(), r.GetReceived())
		reply.Changed = isNew && handler.assembles
		if reply.GetLast() && r.GetPart() == 0 {
			a.cancel()
		}
		return reply, nil
	}

	return pendingReply(api.Progress{What: "asking the node", Waiting: "the node is reading files for other requests"}), nil
}

func (s *Server) check(r *rpc.AnswerRequest) (Handler, error) {
	i := slices.IndexFunc(s.handlers, func(h Handler) bool { return h.name == r.GetQuery() })
	switch {
	case proto.Size(r) > requestBytesMax:
		return Handler{}, fmt.Errorf("%w: a query may have at most %d bytes", rpc.ErrBadRequest, requestBytesMax)
	case i < 0:
		return Handler{}, fmt.Errorf("%w: this node does not know the query %q", rpc.ErrBadRequest, r.GetQuery())
	case r.GetPart() < r.GetReceived() || r.GetPart()-r.GetReceived() >= partsHeldMax:
		return Handler{}, fmt.Errorf("%w: part %d is not among the %d after the %d received ones",
			rpc.ErrBadRequest, r.GetPart(), partsHeldMax, r.GetReceived())
	case len(r.GetPoints()) == 0:
		return Handler{}, fmt.Errorf("%w: the query names no point", rpc.ErrBadRequest)
	}

	// In other calls, a missing group means all groups.
	for _, p := range r.GetPoints() {
		if _, err := rpc.ToGroup(p.GetGroup()); err != nil {
			return Handler{}, err
		}
	}
	return s.handlers[i], nil
}

func (s *Server) end(key answerKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.mu.answers[key]; a != nil {
		a.cancel()
	}
}

// admit returns the answer to a request, and starts its query if necessary. It returns nil if the
// request must wait for another query to end.
func (s *Server) admit(key answerKey, handler Handler, r *rpc.AnswerRequest) (_ *answer, isNew bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.mu.cluster == nil {
		return nil, false, fmt.Errorf("%w: the node is starting or stopping", rpc.ErrNotIngested)
	}
	if a := s.mu.answers[key]; a != nil && a.ctx.Err() == nil {
		return a, false, nil
	}

	ofCaller := 0
	for other := range s.mu.answers {
		if other.caller == key.caller {
			ofCaller++
		}
	}
	if s.mu.answers[key] != nil || ofCaller >= s.limit/2 || len(s.mu.answers) >= s.limit {
		return nil, false, nil
	}

	a := newAnswer()
	s.mu.answers[key] = a
	s.mu.computing = append(s.mu.computing, a)
	if !s.mu.isGuarded {
		s.mu.isGuarded = true
		s.running.Go(s.guardMemory)
	}

	request := Request{Cluster: s.mu.cluster, Points: r.GetPoints(), Report: a.report}
	s.running.Go(func() {
		a.finish(s.compute(handler, request, r.GetInput(), a))
		s.retire(key, a)
	})
	return a, true, nil
}

// retire follows the function of a query. The query counts until its parts are no longer needed.
func (s *Server) retire(key answerKey, a *answer) {
	s.mu.Lock()
	s.mu.computing = slices.DeleteFunc(s.mu.computing, func(other *answer) bool { return other == a })
	s.mu.Unlock()
	close(a.computed)

	<-a.ctx.Done()
	a.idle.Stop()

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.answers, key)
}

// compute writes the answer to a query.
func (s *Server) compute(handler Handler, r Request, input []byte, a *answer) (err error) {
	// A guest has written the file systems, and a fault of their parser must not stop the node.
	defer func() {
		if cause := recover(); cause != nil {
			s.log.Error("a query panicked", "query", handler.name, "panic", cause, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: query %s failed inside the node; its log has the details", api.ErrInternal, handler.name)
		}
	}()

	encoder, err := zstd.NewWriter(a, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(compressionWindowBytes))
	if err != nil {
		return err
	}

	// The content before a failure is delivered too.
	writeErr := handler.write(a.work, r, input, encoder)
	closeErr := encoder.Close()
	if writeErr != nil {
		return writeErr
	}
	return closeErr
}
