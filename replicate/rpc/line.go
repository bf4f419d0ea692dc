package rpc

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/replicate/readahead"
)

// roundTripMax bounds the round trip for which timeouts are extended.
const roundTripMax = 5 * time.Second

// Line is a daemon's way to the nodes, which all its Clients share. It owns the connections, and
// the one prober of each node.
//
// However many groups there are, they use two connections to a node: one for bulk data, and one for
// small calls and important data, which overtake it. The daemon therefore competes with other users
// of the line as one or two TCP flows. Clients without a Traffic, such as the poll of the status,
// share a third connection, on which only reads wait for a limit. A limit paces a whole connection,
// so a group with a limit of its own also has connections of its own.
//
// The zero value is ready to use. It is safe for concurrent use.
type Line struct {
	// Limit is the gateway's limit. It applies to the Traffics that have it as their Common, and to
	// the reads of Clients without a Traffic, except with a node on this computer.
	Limit Limit

	// Reads is the memory for the reads of recovery points. It may be nil, and must be set before the
	// first call.
	Reads *readahead.Pool

	link     fair.Link     // lets the connections for important data overtake the others
	received atomic.Uint64 // bytes, for all Traffics
	meter    lineMeter

	mu struct {
		sync.Mutex
		lanes   map[laneKey]*lane
		probers map[string]*prober
	}
}

// laneKey selects one of the connections of a Line.
type laneKey struct {
	addr  string
	limit sendLimit // nil: the lane of the Clients without a Traffic
	own   bool      // limit belongs to one group
	bulk  bool
}

// sendLimit paces the writes of a connection. Its values are comparable.
type sendLimit interface {
	limited() bool
	wait(n int, ended <-chan struct{}) bool
}

// Received returns the bytes that the groups' connections have received.
func (l *Line) Received() uint64 { return l.received.Load() }

// RoundTrip returns the longest smoothed round trip among the open connections, up to five seconds.
// It includes the time in the queues of routers, so a timeout must allow for it.
func (l *Line) RoundTrip() (longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lane := range l.mu.lanes {
		if conn := lane.conn.Load(); conn != nil {
			longest = max(longest, roundTrip(conn.socket))
		}
	}
	return longest
}

// acquire returns the lane for key. If there is none, it makes one with the credentials of c. The
// caller must release the lane.
func (l *Line) acquire(key laneKey, c *Client) (*lane, error) {
	node := l.proberOf(key.addr)
	if shared, ok := key.limit.(*Limit); ok && !key.own {
		key.limit = unlessLocal{shared, node}
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	found := l.mu.lanes[key]
	if found == nil {
		found = &lane{laneKey: key, line: l, node: node, dial: c.dial}
		if err := found.open(c.opt.TLS); err != nil {
			return nil, err
		}
		if l.mu.lanes == nil {
			l.mu.lanes = make(map[laneKey]*lane)
		}
		l.mu.lanes[key] = found
	}

	found.users++
	return found, nil
}

// release closes a lane once no Client uses it.
func (l *Line) release(lane *lane) error {
	l.mu.Lock()
	lane.users--
	unused := lane.users == 0
	if unused {
		delete(l.mu.lanes, lane.laneKey)
	}
	l.mu.Unlock()

	if !unused {
		return nil
	}
	return lane.close()
}

func (l *Line) proberOf(addr string) *prober {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.mu.probers == nil {
		l.mu.probers = make(map[string]*prober)
	}
	if l.mu.probers[addr] == nil {
		l.mu.probers[addr] = &prober{addr: addr, token: make(chan struct{}, 1)}
	}
	return l.mu.probers[addr]
}
