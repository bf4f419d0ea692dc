package leader

import (
	"maps"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// selectionLifetime is how long retention spares a point that a time has selected. The caller
// opens, pins or names the point meanwhile.
const selectionLifetime = 10 * time.Second

// Selections holds the stored points that have just been selected by a time. The zero value is
// ready for use.
type Selections struct {
	mu    sync.Mutex // also held while a deletion is planned and committed
	until map[selectedPoint]time.Time
}

type selectedPoint struct {
	group  ident.GroupID
	number uint64
}

// Add keeps retention from deleting a point for selectionLifetime. A deletion that was planned
// before has ended when Add returns, so the caller must then check that the point still exists.
func (s *Selections) Add(group ident.GroupID, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = map[selectedPoint]time.Time{}
	}
	s.until[selectedPoint{group, number}] = time.Now().Add(selectionLifetime)
}

// during calls prune with a function that reports whether a point is selected at the given time.
// Add waits until prune has returned.
func (s *Selections) during(now time.Time, prune func(selected pointFilter) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.until, func(_ selectedPoint, until time.Time) bool { return until.Before(now) })
	return prune(func(group ident.GroupID, number uint64) bool {
		_, selected := s.until[selectedPoint{group, number}]
		return selected
	})
}

// pointFilter reports whether the point of a group with a number has some property.
type pointFilter func(group ident.GroupID, number uint64) bool

// During calls remove with a function that reports whether a point of the group is selected. Add
// waits until remove has returned.
func (s *Selections) During(group ident.GroupID, remove func(selected func(number uint64) bool) error) error {
	return s.during(time.Now(), func(selected pointFilter) error {
		return remove(func(number uint64) bool { return selected(group, number) })
	})
}
