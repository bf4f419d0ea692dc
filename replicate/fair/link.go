package fair

import (
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// A write that takes congestedAfter is waiting for the link or for the gateway's limit. Its
	// flow stays congested for as long afterwards, which bridges the gap to its next write.
	congestedAfter = 5 * time.Millisecond

	// Bulk data does not yield during the last bulkTime of every bulkPeriod, so that it never
	// starves.
	bulkPeriod = time.Second
	bulkTime   = bulkPeriod / 5

	// yieldMax is the total time for which one write yields. The connection's keep-alive pings wait
	// behind that write.
	yieldMax = 4 * time.Second

	// For contentionMemory after the two kinds of data have met, bulk data is written in slices,
	// and the kernel accepts no more while it has a slice that is not sent. It would otherwise
	// queue megabytes that cannot be held back. The slices cost processor time.
	contentionMemory = time.Minute
	sliceBytes       = 16 << 10

	// Below fastRate, in bytes per second, bulk data is always written like that, because a full
	// queue would take seconds to drain. Only a write of measuredBytes shows the rate.
	fastRate      = 10e6
	measuredBytes = 8 * sliceBytes
)

// Link lets important data overtake the uploads of bulk data that are in progress. It need not know
// the link's rate: bulk data pauses while a write of important data is blocked. The zero value is
// ready to use. It is safe for concurrent use.
type Link struct {
	mu            sync.Mutex
	writes        map[*flowConn]importantWrite
	lastBulk      time.Time // when bulk data was last written
	lastCongested time.Time // when an important write was last found to be congested
}

// importantWrite is the current or latest write of important data to a connection.
type importantWrite struct {
	weight      float64
	began       time.Time
	from, until time.Time // the time for which it counts as congested; until is zero while the write lasts
}

// Wrap returns conn with its writes scheduled by the importance and weight of s. socket is the
// connection below TLS. While exempt returns true, the connection neither yields nor makes others
// yield. Writes to the result must not be concurrent.
func (l *Link) Wrap(conn, socket net.Conn, s *Share, exempt func() bool) net.Conn {
	return &flowConn{Conn: conn, socket: socket, link: l, share: s, exempt: exempt, closed: make(chan struct{})}
}

type flowConn struct {
	net.Conn
	socket net.Conn
	link   *Link
	share  *Share
	exempt func() bool

	fast       bool // the last long write of bulk data reached fastRate
	shortQueue bool // the kernel's queue is limited to a slice
	closing    sync.Once
	closed     chan struct{}
}

func (c *flowConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *flowConn) Write(p []byte) (int, error) {
	if len(p) < sliceBytes || c.exempt() {
		return c.Conn.Write(p)
	}
	weight, important := c.share.rank()
	if !important {
		return c.writeBulk(p, weight)
	}
	c.limitQueue(c.link.beginImportant(c, weight))
	defer c.link.endImportant(c)
	return c.Conn.Write(p)
}

func (c *flowConn) writeBulk(p []byte, weight float64) (done int, err error) {
	start := time.Now()

	for yielded := time.Duration(0); done < len(p) && err == nil; {
		contended, yield := c.link.checkBulk(weight)
		if yield && yielded < yieldMax {
			began := time.Now()
			select {
			case <-c.closed:
				return done, net.ErrClosed
			case <-time.After(congestedAfter):
			}
			yielded += time.Since(began)
			continue
		}

		sliced := contended || !c.fast
		c.limitQueue(sliced)
		n := len(p) - done
		if sliced {
			n = min(n, sliceBytes)
		}

		n, err = c.Conn.Write(p[done : done+n])
		done += n
	}

	if done >= measuredBytes {
		c.fast = float64(done) >= fastRate*time.Since(start).Seconds()
	}
	return done, err
}

// limitQueue limits the unsent bytes in the kernel, or restores the system's default
// (tcp_notsent_lowat in Linux's ip-sysctl.rst). The bytes in flight, and therefore the rate, are
// not limited.
func (c *flowConn) limitQueue(on bool) {
	socket, ok := c.socket.(syscall.Conn)
	if !ok || on == c.shortQueue {
		return
	}

	c.shortQueue = on
	limit := 0
	if on {
		limit = sliceBytes
	}

	if raw, err := socket.SyscallConn(); err == nil {
		// After a failure, important data only waits longer.
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, limit) })
	}
}

// beginImportant records the start of a write, and reports whether bulk data has been written
// recently.
func (l *Link) beginImportant(c *flowConn, weight float64) (contended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.writes == nil {
		l.writes = make(map[*flowConn]importantWrite)
	}

	now := time.Now()
	l.pruneLocked(now)
	from := now.Add(congestedAfter)
	if _, stillCongested := l.writes[c]; stillCongested {
		from = now
	}

	l.writes[c] = importantWrite{weight: weight, began: now, from: from}
	return now.Sub(l.lastBulk) < contentionMemory
}

func (l *Link) endImportant(c *flowConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, w := time.Now(), l.writes[c]
	if now.Sub(w.began) < congestedAfter {
		delete(l.writes, c)
		return
	}
	w.until = now.Add(congestedAfter)
	l.writes[c], l.lastCongested = w, now
}

func (l *Link) pruneLocked(now time.Time) {
	for c, w := range l.writes {
		if !w.until.IsZero() && !now.Before(w.until) {
			delete(l.writes, c)
		}
	}
}

// checkBulk reports whether important data has been congested recently, and whether bulk data of
// the given weight must yield now.
func (l *Link) checkBulk(weight float64) (contended, yield bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.lastBulk = now
	l.pruneLocked(now)
	for _, w := range l.writes {
		if !now.Before(w.from) {
			l.lastCongested, yield = now, yield || w.weight >= weight
		}
	}
	return now.Sub(l.lastCongested) < contentionMemory, yield && now.Sub(now.Truncate(bulkPeriod)) < bulkPeriod-bulkTime
}
