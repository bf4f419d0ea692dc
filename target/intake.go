package target

import (
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// intakeTimeout bounds how long a new connection waits for older ones. A longer delay is not
	// caused by scheduling: either their writes are queued in the device, or their client is not
	// reading replies.
	intakeTimeout = 3 * time.Second
	// intakeRounds bounds how often catchUp checks for more received data. One check is not enough,
	// because a full socket buffer refills as it is read. A bound is needed because a busy socket
	// is never empty.
	intakeRounds = 8
)

// Intakes tracks the connections that may write to one device, across all servers, oldest first.
// The zero value is empty.
//
// A write that has arrived at a socket has no place in the write order until it reaches the device.
// On a busy machine that can take longer than a client needs to reconnect, retry the write and
// write newer data, which the old write would then overwrite. A new connection therefore writes
// only after the older connections have stored the writes that they had already received.
type Intakes struct {
	mu  sync.Mutex
	all []*Intake
}

// Intake tracks how much of its received data one connection has processed. The methods of a nil
// Intake do nothing.
type Intake struct {
	of    *Intakes
	older []*Intake    // connections that AwaitOlder must wait for; owned by the reader
	read  int64        // bytes read from the socket; owned by the reader
	seen  atomic.Int64 // every complete request in this many bytes is stored or has a ticket; initially -1

	mu      sync.Mutex
	socket  func(do func(fd int)) // nil until Open
	left    bool
	next    Ticket
	tickets []Ticket // outstanding tickets, in ascending order
}

// Ticket represents writes that the connection's reader has handed off and that may not be stored
// yet. The zero Ticket represents no writes.
type Ticket uint64

// Join registers a connection. It must be called before the client is told that it may send
// requests. The caller must call Leave later.
func (s *Intakes) Join() *Intake {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &Intake{of: s, older: slices.Clone(s.all), next: 1}
	in.seen.Store(-1)
	s.all = append(s.all, in)
	return in
}

// Open starts counting the bytes that are read. The connection's reader calls it once. socket must
// call do with the connection's file descriptor, and is used until Leave.
func (in *Intake) Open(socket func(do func(fd int))) {
	if in == nil {
		return
	}
	socket(func(fd int) { in.read = socketRead(fd) })
	in.mu.Lock()
	in.socket = socket
	in.mu.Unlock()
}

// AwaitOlder blocks until the older connections have stored the writes that they have received, or
// for at most intakeTimeout. The reader calls it before the first write. Later calls return
// immediately.
func (in *Intake) AwaitOlder() {
	if in == nil || len(in.older) == 0 {
		return
	}
	limit := time.Now().Add(intakeTimeout)
	for _, o := range in.older {
		o.catchUp(limit)
	}
	in.older = nil
}

// catchUp blocks until in has stored the writes that have arrived at its socket, or until limit.
func (in *Intake) catchUp(limit time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()

	await := func(done func() bool) bool {
		for !in.left && !done() && time.Now().Before(limit) {
			in.mu.Unlock()
			time.Sleep(time.Millisecond)
			in.mu.Lock()
		}
		return !in.left && done()
	}

	if !await(func() bool { return in.socket != nil }) {
		return
	}

	for round, before := 0, int64(-1); round < intakeRounds; round++ {
		var arrived int64
		in.socket(func(fd int) {
			if arrived = socketArrived(fd); SocketHungUp(fd) {
				arrived = math.MaxInt64 // the connection is ending, so wait for Leave
			}
		})
		if arrived == before || !await(func() bool { return in.seen.Load() >= arrived }) {
			break
		}
		before = arrived
	}

	next := in.next
	await(func() bool { return len(in.tickets) == 0 || in.tickets[0] >= next })
}

// Read calls read, which must read directly from the socket, and counts the bytes. The caller must
// have stored, or taken a ticket for, every complete request that it has read so far.
func (in *Intake) Read(read func([]byte) (int, error), p []byte) (int, error) {
	if in == nil {
		return read(p)
	}
	in.seen.Store(in.read)
	n, err := read(p)
	in.read += int64(n)
	return n, err
}

// Begin returns a ticket for writes that may be stored after the reader has continued reading. The
// caller must call End with it.
func (in *Intake) Begin() Ticket {
	if in == nil {
		return 0
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.tickets = append(in.tickets, in.next)
	in.next++
	return in.next - 1
}

// End records that the writes of t have been stored or abandoned.
func (in *Intake) End(t Ticket) {
	if t == 0 {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if i, ok := slices.BinarySearch(in.tickets, t); ok {
		in.tickets = slices.Delete(in.tickets, i, i+1)
	}
}

// Leave records that the connection will store no more writes. It must be called before the socket
// is closed, and may be called more than once.
func (in *Intake) Leave() {
	if in == nil {
		return
	}
	in.mu.Lock()
	in.left, in.socket, in.older = true, nil, nil
	in.mu.Unlock()
	in.of.mu.Lock()
	defer in.of.mu.Unlock()
	in.of.all = slices.DeleteFunc(in.of.all, func(o *Intake) bool { return o == in })
}

// Tap is a net.Conn whose reads go through Intake, once that is set. It is placed underneath a
// buffered reader or a TLS connection.
type Tap struct {
	net.Conn
	Intake *Intake
}

// Read implements io.Reader.
func (t *Tap) Read(p []byte) (int, error) { return t.Intake.Read(t.Conn.Read, p) }

// SyscallConn implements syscall.Conn.
func (t *Tap) SyscallConn() (syscall.RawConn, error) {
	if c, ok := t.Conn.(syscall.Conn); ok {
		return c.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// Socket calls do with the connection's file descriptor, if it has one and is open.
func (t *Tap) Socket(do func(fd int)) {
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { do(int(fd)) })
	}
}

// socketArrived returns the total bytes that a TCP socket has received. It returns 0 for a Unix
// socket, whose client cannot disconnect unnoticed.
func socketArrived(fd int) int64 {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return int64(info.Bytes_received)
}

// socketRead returns the total bytes that have been read from a TCP socket. The loop ends at the
// latest when the receive buffer is full, because nothing reads from the socket meanwhile.
func socketRead(fd int) int64 {
	for {
		arrived := socketArrived(fd)
		unread, _ := unix.IoctlGetInt(fd, unix.SIOCINQ)
		if arrived == socketArrived(fd) {
			return max(arrived-int64(unread), 0)
		}
	}
}
