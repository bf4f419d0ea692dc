package nbd

import (
	"encoding/binary"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// QEMU's client negotiates extended headers, but sends WRITE without PAYLOAD_LEN.
func TestWriteWithoutPayloadFlag(t *testing.T) {
	dev := newProbe(16<<20, 512)
	_, addr := startServer(t, shelf{"v": dev}, Options{})
	c := attach(t, addr, "v", extended)
	c.bare = true
	for _, n := range []int{512, 65536, 4 << 20} {
		c.mustCall(0, cmdWrite, cmdFlagFUA, 0, uint64(n), pattern(byte(n>>9), n))
		c.mustRead(0, pattern(byte(n>>9), n))
	}
	c.mustCall(eNOSPC, cmdWrite, 0, 16<<20, 512, make([]byte, 512)) // its payload is skipped
	c.mustRead(0, pattern(0, 4<<20))
}

// FLUSH accepts a range, because WNBD passes on the one from SYNCHRONIZE CACHE.
func TestFlushWithRange(t *testing.T) {
	inStyles(t, func(t *testing.T, dev *probe, c *client) {
		c.mustCall(0, cmdFlush, 0, 512, 1<<31, nil)
		c.mustCall(0, cmdFlush, 0, 1<<63, 512, nil)
		if n := dev.count("flush"); n != 2 {
			t.Errorf("device was flushed %d times, want 2", n)
		}
	})
}

// If the device is closed under a request, the connection ends so that the client retries. An error
// reply would look like a disk error.
func TestClosedDevice(t *testing.T) {
	for name, form := range styles {
		for method, cmd := range map[string]command{"flush": cmdFlush, "read": cmdRead, "trim": cmdTrim} {
			dev := newProbe(1<<20, 512)
			_, addr := startServer(t, shelf{"v": dev}, Options{})
			c := attach(t, addr, "v", form)
			dev.setFail(method, target.ErrClosed)
			c.submit(cmd, 0, 0, 512, nil)
			if n, err := c.conn.Read(make([]byte, 1)); n > 0 || err == nil {
				t.Errorf("%s, %s: got an answer", name, method)
			}
		}
	}
}

// A client that always has requests in flight gets no error from a closing server, and does not
// prevent it from closing.
func TestCloseUnderLoad(t *testing.T) {
	s, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{DrainTimeout: time.Hour})
	c := attach(t, addr, "v", simple)
	write := append(c.header(request{cmd: cmdWrite, n: 4096}), make([]byte, 4096)...)
	for range 64 {
		c.write(write)
	}

	done := make(chan error, 1)
	var reply [simpleReplySize]byte
	for n := 0; ; n++ {
		if n == 5000 {
			go func() { done <- s.Close() }()
		}
		if _, err := io.ReadFull(c.conn, reply[:]); err != nil {
			break
		}
		if e := binary.BigEndian.Uint32(reply[4:]); e != 0 {
			t.Fatalf("reply %d has errno %d", n, e)
		}
		_, _ = c.conn.Write(write) // fails once the server is gone
	}

	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TCP options make the kernel close connections whose host does not respond, whatever their state.
func TestDeadHostIsNoticed(t *testing.T) {
	s, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{})
	attach(t, addr, "v", simple)
	testenv.Until(t, "session", func() bool { return len(s.Sessions()) == 1 })
	s.mu.Lock()
	defer s.mu.Unlock()

	for c := range s.mu.sessions {
		fd := c.tr.(*fdTransport).fd
		for option, most := range map[int]int{
			unix.TCP_USER_TIMEOUT: 50_000,
			unix.TCP_KEEPIDLE:     15,
			unix.TCP_KEEPINTVL:    5,
		} {
			if v, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, option); err != nil || v <= 0 || v > most {
				t.Errorf("TCP option %d is %d, %v, want at most %d", option, v, err, most)
			}
		}
	}
}
