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
	"github.com/weirstor/weir/replicate/dial"
)

const (
	raftDialTimeout = 5 * time.Second
	raftTimeout     = 10 * time.Second // for a peer's answer
	raftConnsPooled = 3                // to each peer
	// RaftStallMax is how long a peer may stall in the middle of a request. Raft reads a snapshot
	// on the goroutine that also votes, so without a limit, a leader that is paused while sending
	// one would disable this voter too.
	RaftStallMax = 30 * time.Second
)

// NewRaftTransport returns a Raft transport over s. where resolves server addresses. If it is nil,
// the addresses in the Raft configuration are used.
//
// Pipelining is disabled, because hashicorp/raft v1.7.3 deadlocks if a pipelined request is
// rejected while another is in flight: pipelineReplicate sends once more after pipelineDecode has
// exited, and nothing consumes netPipeline's output. The follower then gets heartbeats but no
// entries for as long as that leader is in office, and the leader's Shutdown never returns. Entries
// are still sent in batches.
func NewRaftTransport(s *RaftStream, where raft.ServerAddressProvider, log hclog.Logger) *raft.NetworkTransport {
	conf := &raft.NetworkTransportConfig{
		Stream:                s,
		MaxPool:               raftConnsPooled,
		MaxRPCsInFlight:       1,
		Timeout:               raftTimeout,
		Logger:                log,
		ServerAddressProvider: where,
	}
	return raft.NewNetworkTransportWithConfig(conf)
}

// RaftStream is the raft.StreamLayer for connections between nodes. It tracks the connections that
// it dials, as its ProtocolListener tracks those that it accepts.
type RaftStream struct {
	*ProtocolListener
	conf     *tls.Config
	addr     advertised
	stallMax time.Duration
	admit    func(*Conn) error // checks that a peer may send requests; nil allows all

	ctx    context.Context // canceled by Shutdown
	cancel context.CancelFunc

	mu      sync.Mutex
	dialed  map[*dialedConn]struct{} // nil after Shutdown
	blocked map[string]bool          // names of the nodes that must not be contacted; see Block
}

var _ raft.StreamLayer = (*RaftStream)(nil)

// advertised is the address at which other nodes reach this one.
type advertised string

func (advertised) Network() string { return "tcp" }

func (a advertised) String() string { return string(a) }

// NewRaftStream returns a RaftStream that accepts connections from b. admit is called on every read
// to check that the peer is still allowed. A nil admit allows all peers.
func NewRaftStream(b *ProtocolListener, conf *tls.Config, advertise string, stallMax time.Duration, admit func(*Conn) error) *RaftStream {
	conf = conf.Clone()
	conf.NextProtos = []string{ProtoRaft}
	conf.MinVersion = tls.VersionTLS13

	s := &RaftStream{
		ProtocolListener: b,
		conf:             conf,
		addr:             advertised(advertise),
		stallMax:         stallMax,
		admit:            admit,
		dialed:           map[*dialedConn]struct{}{},
		blocked:          map[string]bool{},
	}

	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Addr implements net.Listener.
func (s *RaftStream) Addr() net.Addr { return s.addr }

// Accept returns the next connection from a peer. The connection is closed if the peer stalls in
// the middle of a request.
func (s *RaftStream) Accept() (net.Conn, error) {
	conn, err := s.ProtocolListener.Accept()
	if err != nil {
		return nil, err
	}
	if s.admit != nil {
		conn = admittedConn{conn.(*Conn), s.admit}
	}
	return &requestConn{Conn: conn, stallMax: s.stallMax}, nil
}

// admittedConn delivers a peer's data only as long as admit accepts the peer.
type admittedConn struct {
	*Conn
	admit func(*Conn) error
}

func (c admittedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.admit(c.Conn) != nil {
		return 0, io.EOF // Raft would log any other error once a second
	}
	return n, err
}

// Dial connects to a node. It fails if another node answers at the address, or if the node has lost
// its Raft state and now has another server ID. Otherwise that node's votes and acknowledgements
// would count as those of the intended server.
func (s *RaftStream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = raftDialTimeout
	}

	server, hostPort := splitTarget(address)
	name := NodeName(raft.Server{ID: server})
	conf := s.conf.Clone()
	conf.NextProtos = append(targetProtocols(server), conf.NextProtos...)
	conf.VerifyConnection = func(state tls.ConnectionState) error { return expect(state, name) }
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()

	conn, err := dial.TLS(ctx, hostPort, conf)
	if err != nil {
		return nil, err
	}

	c := &dialedConn{Conn: conn, stream: s, name: name}
	s.mu.Lock()
	open := s.dialed != nil && !s.blocked[name]
	if open {
		s.dialed[c] = struct{}{}
	}
	s.mu.Unlock()

	if !open {
		_ = conn.Close()
		return nil, net.ErrClosed
	}

	return c, nil
}

// expect checks that the peer is the node called name, or any node if name is "".
func expect(state tls.ConnectionState, name string) error {
	id, err := peerIdentity(state)
	if err == nil && (id.Role != rights.Node || name != "" && id.Name != name) {
		err = fmt.Errorf("expected node %q, but reached %s %q", name, id.Role, id.Name)
	}
	return err
}

// Block prevents Raft from contacting the node called name until release is called. Requests in
// flight to it fail.
func (s *RaftStream) Block(name string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.blocked[name] = true
	for c := range s.dialed {
		if c.name == name {
			_ = c.Conn.Close() // its user gets an error and calls Close
		}
	}

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.blocked, name)
	}
}

// Shutdown closes all outgoing and incoming connections, aborts pending dials and accepts, and
// prevents new connections.
func (s *RaftStream) Shutdown() {
	s.cancel()
	s.mu.Lock()
	made := s.dialed
	s.dialed = nil
	s.mu.Unlock()
	for c := range made {
		_ = c.Conn.Close() // the connection's user gets an error
	}
	_ = s.ProtocolListener.Close()
}

// dialedConn is a connection that a RaftStream dialed. Closing it removes it from the RaftStream.
type dialedConn struct {
	net.Conn
	stream *RaftStream
	name   string // the node's name; "" if unknown
}

func (c *dialedConn) Close() error {
	c.stream.mu.Lock()
	delete(c.stream.dialed, c)
	c.stream.mu.Unlock()
	return c.Conn.Close()
}

// requestConn is an incoming connection on which requests and responses alternate. A single
// goroutine reads and writes it. The peer may be idle indefinitely between requests, but only for
// stallMax within one.
type requestConn struct {
	net.Conn
	stallMax  time.Duration
	inRequest bool // part of a request has been read, and no response written since
}

func (c *requestConn) Read(p []byte) (int, error) {
	var until time.Time
	if c.inRequest {
		until = time.Now().Add(c.stallMax)
	}
	if err := c.SetReadDeadline(until); err != nil {
		return 0, err
	}

	n, err := c.Conn.Read(p)
	c.inRequest = c.inRequest || n > 0
	if err != nil {
		_ = c.Conn.Close() // any later data would start in the middle of a request
	}
	return n, err
}

func (c *requestConn) Write(p []byte) (int, error) {
	c.inRequest = false
	return c.Conn.Write(p)
}
