package admin

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	eventsKept       = 512 // events stored for new subscribers
	subscriberBuffer = 128 // events that a subscriber may fall behind before it loses the oldest
)

// EventLog stores the latest events and delivers new ones to subscribers. It is safe for concurrent
// use, and Publish never blocks.
type EventLog struct {
	names atomic.Value // api.HomeNames

	mu struct {
		sync.Mutex
		seq    uint64
		recent []api.Event // oldest first, at most eventsKept
		subs   map[chan api.Event]struct{}
	}
}

// NewEventLog returns an empty event log.
func NewEventLog() *EventLog {
	l := &EventLog{}
	l.mu.subs = make(map[chan api.Event]struct{})
	return l
}

// SetHomeNames sets the names by which later events and errors call the groups.
func (l *EventLog) SetHomeNames(names api.HomeNames) { l.names.Store(names) }

// HomeNames returns the argument of the latest SetHomeNames, or nil.
func (l *EventLog) HomeNames() api.HomeNames {
	names, _ := l.names.Load().(api.HomeNames)
	return names
}

// Publish numbers e, sets its time if it has none, and stores it. A subscriber that is too slow
// loses its oldest pending event.
func (l *EventLog) Publish(e api.Event) {
	if e.Time.IsZero() {
		e.Time = time.Now()
	}
	e.Text = l.HomeNames().Replace(e.Text)

	l.mu.Lock()
	defer l.mu.Unlock()

	l.mu.seq++
	e.Seq = l.mu.seq
	if len(l.mu.recent) == eventsKept {
		l.mu.recent = append(l.mu.recent[:0], l.mu.recent[1:]...)
	}

	l.mu.recent = append(l.mu.recent, e)
	for c := range l.mu.subs {
		offer(c, e)
	}
}

// offer sends e on c without blocking. If c is full, it drops the oldest value.
func offer[T any](c chan T, e T) {
	for {
		select {
		case c <- e:
			return
		default:
		}
		select {
		case <-c:
		default:
		}
	}
}

// Since returns the kept events with a number above seq, oldest first.
func (l *EventLog) Since(seq uint64) []api.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sinceLocked(seq)
}

func (l *EventLog) sinceLocked(seq uint64) []api.Event {
	for i, e := range l.mu.recent {
		if e.Seq > seq {
			return append([]api.Event(nil), l.mu.recent[i:]...)
		}
	}
	return nil
}

// Follow returns the kept events above seq and a channel with all later ones; stop ends the
// subscription and must be called once.
func (l *EventLog) Follow(seq uint64) (past []api.Event, next <-chan api.Event, stop func()) {
	c := make(chan api.Event, subscriberBuffer)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.subs[c] = struct{}{}
	return l.sinceLocked(seq), c, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.mu.subs, c)
	}
}
