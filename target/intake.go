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
	// intakePatience bounds how long a new connection waits for older ones. What keeps them for longer is no scheduler: their writes
	// stand in the device's line, or their client takes no answers.
	intakePatience = 3 * time.Second
	// intakeRounds is how often it looks for more: a full socket is filled again when it is read, and a busy one is never empty.
	intakeRounds = 8
)

// Intakes are the connections that may write to one device, over all servers, oldest first. The zero value has none.
//
// A write has no place in the order between its arrival at the socket and the device, and on a busy machine that can last longer than
// a client takes to connect again, repeat it, and write newer content. So a new connection writes only when the older ones have
// stored what had arrived by then.
type Intakes struct {
	mu  sync.Mutex
	all []*Intake
}

// Intake says how far one connection has come with what has arrived. The methods of a nil Intake do nothing.
type Intake struct {
	of    *Intakes
	older []*Intake    // until AwaitOlder; the reader's
	read  int64        // bytes taken from the socket; the reader's
	seen  atomic.Int64 // each request that is whole within so many bytes is stored or has a ticket; -1: none is

	mu      sync.Mutex
	socket  func(do func(fd int)) // nil until Open
	left    bool
	next    Ticket
	tickets []Ticket // not ended, ascending
}

// Ticket stands for writes that a reader has passed on, and that may not be stored yet. The zero Ticket stands for none.
type Ticket uint64

// Join adds a connection, before its client is told that it may send requests. Leave must follow.
func (s *Intakes) Join() *Intake {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &Intake{of: s, older: slices.Clone(s.all), next: 1}
	in.seen.Store(-1)
	s.all = append(s.all, in)
	return in
}

// Open begins to count what is read. The reader calls it once. socket calls
// do with the connection's descriptor; it is used until Leave.
func (in *Intake) Open(socket func(do func(fd int))) {
	if in == nil {
		return
	}
	socket(func(fd int) { in.read = socketRead(fd) })
	in.mu.Lock()
	in.socket = socket
	in.mu.Unlock()
}

// AwaitOlder returns when the connection may write. The reader calls it before the first write; later calls cost nothing.
func (in *Intake) AwaitOlder() {
	if in == nil || len(in.older) == 0 {
		return
	}
	limit := time.Now().Add(intakePatience)
	for _, o := range in.older {
		o.catchUp(limit)
	}
	in.older = nil
}

// catchUp returns when in has stored what has arrived, at the latest at limit.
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
				arrived = math.MaxInt64 // it is about to leave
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

// Read reads the socket itself through read, for a reader that has dealt with every whole request so far.
func (in *Intake) Read(read func([]byte) (int, error), p []byte) (int, error) {
	if in == nil {
		return read(p)
	}
	in.seen.Store(in.read)
	n, err := read(p)
	in.read += int64(n)
	return n, err
}

// Begin notes writes that may be stored after the reader has read on. End must follow.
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

// End notes that the writes of t are stored, or never will be.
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

// Leave says that the connection stores nothing any more. It is called before the socket is closed, once or more.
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

// Tap is a connection that is read through an Intake, once it has one: for below a buffer, or TLS.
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

// Socket calls do with the descriptor, if there is one and it is open.
func (t *Tap) Socket(do func(fd int)) {
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { do(int(fd)) })
	}
}

// socketArrived is how many bytes have arrived in all; 0 at a Unix socket, whose client can not leave unnoticed.
func socketArrived(fd int) int64 {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return int64(info.Bytes_received)
}

// socketRead is how many of these have been read. Nobody reads meanwhile, so the socket's buffer ends the loop at the latest.
func socketRead(fd int) int64 {
	for {
		arrived := socketArrived(fd)
		unread, _ := unix.IoctlGetInt(fd, unix.SIOCINQ)
		if arrived == socketArrived(fd) {
			return max(arrived-int64(unread), 0)
		}
	}
}
