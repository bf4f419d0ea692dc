package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	requestsMax  = 1024 // requests that the secondary works on at the same time
	hintsMax     = 256  // hints that wait for their turn; further ones are dropped
	helloTimeout = 30 * time.Second
	// failLinger is how long the secondary keeps its connections open after a failure, so that the
	// primary can read the reason.
	failLinger = 500 * time.Millisecond
)

// ServeOptions configure a secondary.
type ServeOptions struct {
	// Local is as in Options. The secondary neither lists nor changes local paths, except that they
	// move or disappear with a mirrored directory that contains them.
	Local func(rel string) bool
}

// Serve runs a secondary: it applies the primary's operations to the directory dir, which they
// cannot leave. A resync removes everything in dir that is not local and that the primary lacks.
//
// Serve takes over the connections, and runs until ctx ends, the link breaks, or an operation fails
// with a *DiskError. It returns that reason. By then all connections and files are closed, and
// nothing more is acknowledged.
func Serve(ctx context.Context, dir string, conns [Conns]net.Conn, opt ServeOptions) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		for _, conn := range conns {
			abort(conn)
		}
		return &DiskError{err}
	}
	defer root.Close()
	return ServeStore(ctx, rootStore{root}, ".", conns, opt)
}

// ServeStore is Serve for the directory dir of any Store, such as a simulated disk. It does not
// guard against symbolic links.
func ServeStore(ctx context.Context, store Store, dir string, conns [Conns]net.Conn, opt ServeOptions) error {
	s := &server{
		store:   store,
		scope:   scope{dir, opt.Local},
		files:   map[uint64]*servedFile{},
		slots:   make(chan struct{}, requestsMax),
		hashing: make(chan struct{}, scanChunks),
		hints:   make(chan message, hintsMax),
	}

	for i, conn := range conns {
		s.peers[i] = &peer{conn: conn}
	}
	defer context.AfterFunc(ctx, func() { s.fail(context.Cause(ctx)) })()

	s.tasks.Go(s.applyHints)
	var readers sync.WaitGroup
	for _, p := range s.peers {
		readers.Go(func() {
			d := newDecoder(p.conn)
			s.fail(s.receive(p, d))
			_, _ = io.Copy(io.Discard, d.r) // until the connection is closed; see failLinger
		})
	}

	readers.Wait()
	close(s.hints)
	s.tasks.Wait()
	s.abort()

	for _, f := range s.files {
		f.Close()
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.linger != nil {
		s.linger.Stop()
	}
	return s.err
}

// server is the state of a secondary. It applies the changes to files in the order of their
// connection. Requests run in goroutines of their own, so that a slow sync of one file does not
// delay the others.
type server struct {
	store   Store
	scope   scope
	peers   [Conns]*peer
	tasks   sync.WaitGroup
	slots   chan struct{} // limits the requests in progress
	hashing chan struct{} // limits the memory for hash and read requests
	hints   chan message
	failed  atomic.Bool

	mu     sync.Mutex
	err    error
	linger *time.Timer
	linkID uint64
	hash   blockHash // nil before the first greeting, and constant after it
	files  map[uint64]*servedFile
}

// peer is one connection from the primary.
type peer struct {
	conn net.Conn
	mu   sync.Mutex // held to write
	buf  []byte
}

func (p *peer) send(m message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.buf = m.appendTo(p.buf[:0])
	_, err := p.conn.Write(p.buf)
	return err
}

func (s *server) abort() {
	for _, p := range s.peers {
		abort(p.conn)
	}
}

// fail ends the server. A DiskError replaces any earlier reason, because the caller must not take
// over with a failed disk.
func (s *server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	_, disk := errors.AsType[*DiskError](err)
	if _, was := errors.AsType[*DiskError](s.err); s.err == nil || disk && !was {
		s.err = err
	}
	if s.failed.Swap(true) {
		return
	}

	if !disk && !errors.Is(err, ErrProtocol) {
		s.abort()
		return
	}

	s.linger = time.AfterFunc(failLinger, s.abort)
	reason := []byte(err.Error())
	for _, p := range s.peers {
		s.tasks.Go(func() { _ = p.send(message{op: opFail, payload: reason[:min(len(reason), pathMax)]}) })
	}
}

// check ends the server if a file operation has failed.
func (s *server) check(err error) {
	if err != nil {
		s.fail(&DiskError{err})
	}
}

func (s *server) greet(p *peer, d *decoder) error {
	_ = p.conn.SetDeadline(time.Now().Add(helloTimeout)) // fails only on a closed connection, and then so does the read
	id, _, err := d.hello()
	if err != nil {
		return err
	}

	hash, err := newBlockHash(id)
	if err != nil {
		return err
	}

	s.mu.Lock()
	if s.hash == nil {
		s.linkID, s.hash = id, hash
	}

	same := s.linkID == id
	s.mu.Unlock()
	if !same {
		return fmt.Errorf("%w: the connections belong to different links", ErrProtocol)
	}
	if _, err := p.conn.Write(hello(id, version)); err != nil {
		return err
	}
	return p.conn.SetDeadline(time.Time{})
}

// receive handles the messages of one connection until the server fails.
func (s *server) receive(p *peer, d *decoder) error {
	if err := s.greet(p, d); err != nil {
		return err
	}

	for {
		m, err := d.next()
		if err != nil || s.failed.Load() {
			return err
		}

		switch m.op {
		case opWrite, opTruncate, opAllocate, opPunch:
			err = s.change(m)
		case opWriteback, opDrop:
			select {
			case s.hints <- m:
			default:
			}
		case opClose:
			err = s.close(m.handle)
		case opSync, opRefresh, opSize, opSeek, opHash:
			err = s.fileRequest(p, m)
		case opMkdir, opCreate, opRename, opRemove, opSyncDir, opOpen, opRead:
			err = s.pathRequest(p, m)
		case opFree:
			s.start(p, m, s.free)
		case opList:
			s.start(p, m, func() (message, error) { return s.list(p, m.tag) })
		default:
			err = fmt.Errorf("%w: the primary has sent %v", ErrProtocol, m.op)
		}

		if err != nil {
			return err
		}
	}
}

// start runs work in the background and sends its result as the reply to m. No reply is sent after
// any operation has failed.
func (s *server) start(p *peer, m message, work func() (message, error)) {
	s.slots <- struct{}{}

	s.tasks.Go(func() {
		defer func() { <-s.slots }()
		reply, err := work()
		if s.check(err); s.failed.Load() {
			return
		}
		reply.op, reply.tag = opReply, m.tag
		if err := p.send(reply); err != nil {
			s.fail(fmt.Errorf("write to the mirror link: %w", err))
		}
	})
}
