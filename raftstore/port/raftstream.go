package port

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/rights"
)

const (
	raftDialTimeout = 5 * time.Second
	raftTimeout     = 10 * time.Second // for a peer's answer
	raftConnsPooled = 3                // to each peer
	// RaftStallMax is how long a peer may be silent in the middle of a request. Raft reads a snapshot in the goroutine
	// that votes: without a bound a leader that is paused while it sends one takes that voter with it.
	RaftStallMax = 30 * time.Second
)

// NewRaftTransport returns the transport of Raft over s, to the addresses that where knows; nil: those of the configuration. Requests are not pipelined: hashicorp/raft v1.7.3 waits for
// ever when a pipeline's answer is a refusal while another one is under way (pipelineReplicate sends once more after
// pipelineDecode has gone, and nobody takes what netPipeline hands on). The follower then gets heartbeats but no entries
// as long as that leader leads, and the leader's Shutdown does not return. Entries travel in batches either way.
func NewRaftTransport(s *RaftStream, where raft.ServerAddressProvider, log hclog.Logger) *raft.NetworkTransport {
	conf := &raft.NetworkTransportConfig{Stream: s, MaxPool: raftConnsPooled, MaxRPCsInFlight: 1, Timeout: raftTimeout, Logger: log,
		ServerAddressProvider: where}
	return raft.NewNetworkTransportWithConfig(conf)
}

// RaftStream is how Raft reaches other nodes, and they it. It knows the connections that it made, as its branch knows
// those that it was given.
type RaftStream struct {
	*Branch
	conf     *tls.Config
	addr     advertised
	stallMax time.Duration
	admit    func(*Conn) error // whether a peer may speak; nil: all may

	ctx    context.Context // ends with shut
	cancel context.CancelFunc

	mu      sync.Mutex
	made    map[*madeConn]struct{} // nil after shut
	blocked map[string]bool        // names of nodes that are not to be reached; see Block
}

var _ raft.StreamLayer = (*RaftStream)(nil)

// advertised is an address that others reach us at.
type advertised string

func (advertised) Network() string { return "tcp" }

func (a advertised) String() string { return string(a) }

// NewRaftStream takes connections from b. admit says, at each read, whether a peer may speak; nil: all may.
func NewRaftStream(b *Branch, conf *tls.Config, advertise string, stallMax time.Duration, admit func(*Conn) error) *RaftStream {
	conf = conf.Clone()
	conf.NextProtos = []string{ProtoRaft}
	conf.MinVersion = tls.VersionTLS13
	s := &RaftStream{Branch: b, conf: conf, addr: advertised(advertise), stallMax: stallMax, admit: admit,
		made: map[*madeConn]struct{}{}, blocked: map[string]bool{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Addr implements net.Listener.
func (s *RaftStream) Addr() net.Addr { return s.addr }

// Accept returns a connection of a peer that ends when the peer is silent in the middle of a request.
func (s *RaftStream) Accept() (net.Conn, error) {
	conn, err := s.Branch.Accept()
	if err != nil {
		return nil, err
	}
	if s.admit != nil {
		conn = admittedConn{conn.(*Conn), s.admit}
	}
	return &requestConn{Conn: conn, stallMax: s.stallMax}, nil
}

// admittedConn hands on what a peer sends as long as the peer is admitted.
type admittedConn struct {
	*Conn
	admit func(*Conn) error
}

func (c admittedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.admit(c.Conn) != nil {
		return 0, io.EOF // any other error would be in Raft's log once a second
	}
	return n, err
}

// Dial connects to a node. Another one that answers at its address is refused, and so is the same one that has lost what it had promised,
// and became another server: its votes, and what it appends, would count as those of the server that was meant.
func (s *RaftStream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = raftDialTimeout
	}
	server, hostPort := meeting(address)
	name := NodeName(raft.Server{ID: server})
	conf := s.conf.Clone()
	conf.NextProtos = append(meaning(server), conf.NextProtos...)
	conf.VerifyConnection = func(state tls.ConnectionState) error { return expect(state, name) }
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout}, Config: conf}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	conn, err := d.DialContext(ctx, "tcp", hostPort)
	if err != nil {
		return nil, err
	}
	c := &madeConn{Conn: conn, stream: s, name: name}
	s.mu.Lock()
	open := s.made != nil && !s.blocked[name]
	if open {
		s.made[c] = struct{}{}
	}
	s.mu.Unlock()
	if !open {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// expect checks that the peer is the node of that name; any for "".
func expect(state tls.ConnectionState, name string) error {
	id, err := peerIdentity(state)
	if err == nil && (id.Role != rights.Node || name != "" && id.Name != name) {
		err = fmt.Errorf("node %q was to answer, %s %q does", name, id.Role, id.Name)
	}
	return err
}

// Block keeps Raft from reaching the node of that name until release is called: what is under way to it fails.
func (s *RaftStream) Block(name string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked[name] = true
	for c := range s.made {
		if c.name == name {
			_ = c.Conn.Close() // whoever uses it sees the end, and closes it
		}
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.blocked, name)
	}
}

// Shut ends all connections, those of peers too, and whatever waits for one. There are no new ones afterwards.
func (s *RaftStream) Shut() {
	s.cancel()
	s.mu.Lock()
	made := s.made
	s.made = nil
	s.mu.Unlock()
	for c := range made {
		_ = c.Conn.Close() // whoever uses it sees the end
	}
	_ = s.Branch.Close()
}

// madeConn is a connection that the stream made and forgets when it is closed.
type madeConn struct {
	net.Conn
	stream *RaftStream
	name   string // of the node; "": not known
}

func (c *madeConn) Close() error {
	c.stream.mu.Lock()
	delete(c.stream.made, c)
	c.stream.mu.Unlock()
	return c.Conn.Close()
}

// requestConn carries requests of a peer, and the answer to each before the next. Reading and writing is done by one
// goroutine. Between requests the peer may be silent as long as it likes, inside one for stallMax.
type requestConn struct {
	net.Conn
	stallMax time.Duration
	inside   bool // part of a request was read, and nothing answered since
}

func (c *requestConn) Read(p []byte) (int, error) {
	var until time.Time
	if c.inside {
		until = time.Now().Add(c.stallMax)
	}
	if err := c.SetReadDeadline(until); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	c.inside = c.inside || n > 0
	if err != nil {
		_ = c.Conn.Close() // what comes later is the middle of a request
	}
	return n, err
}

func (c *requestConn) Write(p []byte) (int, error) {
	c.inside = false
	return c.Conn.Write(p)
}
