package fair

import (
	"net"
	"sync"
	"time"
)

const (
	// A write that takes congestedAfter is waiting for the link or for the gateway's limit. Its
	// flow stays congested for as long afterwards, which bridges the gap to its next write.
	congestedAfter = 5 * time.Millisecond

	// Bulk data does not yield during the last bulkTime of every bulkPeriod, so that it never
	// starves.
	bulkPeriod = time.Second
	bulkTime   = bulkPeriod / 5

	// yieldMax is the total time for which one write yields. The peer ends a connection that stays
	// silent.
	yieldMax = 4 * time.Second

	// For contentionMemory after important data was congested, bulk data is written in slices, so
	// that it can yield between them. The slices cost processor time.
	contentionMemory = time.Minute
	sliceBytes       = 16 << 10
)

// Link lets important data overtake the uploads of bulk data that are in progress. It need not know
// the link's rate: bulk data pauses while a write of important data is blocked. The zero value is
// ready to use. It is safe for concurrent use.
type Link struct {
	mu            sync.Mutex
	writes        map[*flowConn]importantWrite
	lastCongested time.Time // when an important write was last found to be congested
}

// importantWrite is the current or latest write of important data to a connection.
type importantWrite struct {
	began       time.Time
	from, until time.Time // the time for which it counts as congested; until is zero while the write lasts
}

// Wrap returns conn with its writes scheduled as important or as bulk data. While exempt returns
// true, the connection neither yields nor makes others yield. Writes to the result must not be
// concurrent.
func (l *Link) Wrap(conn net.Conn, important bool, exempt func() bool) net.Conn {
	return &flowConn{Conn: conn, link: l, important: important, exempt: exempt, closed: make(chan struct{})}
}

type flowConn struct {
	net.Conn
	link      *Link
	important bool
	exempt    func() bool

	closing sync.Once
	closed  chan struct{}
}

func (c *flowConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *flowConn) Write(p []byte) (int, error) {
	if len(p) < sliceBytes || c.exempt() {
		return c.Conn.Write(p)
	}
	if !c.important {
		return c.writeBulk(p)
	}
	c.link.beginImportant(c)
	defer c.link.endImportant(c)
	return c.Conn.Write(p)
}

func (c *flowConn) writeBulk(p []byte) (done int, err error) {
	for yielded := time.Duration(0); done < len(p) && err == nil; {
		contended, yield := c.link.checkBulk()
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

		n := len(p) - done
		if contended {
			n = min(n, sliceBytes)
		}

		n, err = c.Conn.Write(p[done : done+n])
		done += n
	}

	return done, err
}

func (l *Link) beginImportant(c *flowConn) {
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

	l.writes[c] = importantWrite{began: now, from: from}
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

// checkBulk reports whether important data has been congested recently, and whether bulk data must
// yield now.
func (l *Link) checkBulk() (contended, yield bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.pruneLocked(now)
	for _, w := range l.writes {
		if !now.Before(w.from) {
			l.lastCongested, yield = now, true
		}
	}
	return now.Sub(l.lastCongested) < contentionMemory, yield && now.Sub(now.Truncate(bulkPeriod)) < bulkPeriod-bulkTime
}
