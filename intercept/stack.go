package intercept

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// stack is an immutable list of the layers above the base, oldest first. The layers are contiguous,
// and everything before the first one is in the base. A reader must hold a pin.
type stack struct {
	layers []*layer
	pins   atomic.Int64
	view   bool // belongs to a pinnedPoint, whose end determines what it needs from the base
}

// stacks holds the current stack and the older ones that are still pinned. Its lock also guards the
// ends of layers. Components that wait for each other do so through its changed channel. It calls
// no other component.
type stacks struct {
	sync.Mutex
	current atomic.Pointer[stack]
	table   atomic.Pointer[table] // the volumes of the open layer; changed under the log's lock
	live    map[*stack]struct{}
	views   map[*pinnedPoint]struct{}
	saving  ident.Seq // the destager is using the shadows from this point on; 0: none
	skipped ident.Seq // no epoch has to end at or before this point, because its content is damaged
	rounds  roundEnds
	changed chan struct{} // closed and replaced at each change of live or of a layer's end
}

func newStacks() *stacks {
	return &stacks{
		live:    make(map[*stack]struct{}),
		views:   make(map[*pinnedPoint]struct{}),
		changed: make(chan struct{}),
	}
}

// install makes layers the current stack.
func (s *stacks) install(layers []*layer) {
	s.Lock()
	defer s.Unlock()
	s.installLocked(layers)
}

// newLocked returns a live stack with one pin.
func (s *stacks) newLocked(layers []*layer) *stack {
	st := &stack{layers: layers}
	st.pins.Store(1)
	s.live[st] = struct{}{}
	return st
}

// installLocked makes layers the current stack.
func (s *stacks) installLocked(layers []*layer) {
	old := s.current.Swap(s.newLocked(layers))
	if old != nil && old.pins.Add(-1) == 0 {
		delete(s.live, old)
	}
	s.notifyLocked()
}

func (s *stacks) notifyLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// notify wakes those who wait for a change.
func (s *stacks) notify() {
	s.Lock()
	defer s.Unlock()
	s.notifyLocked()
}

// pin returns the current stack, which stays valid until unpin.
func (s *stacks) pin() *stack {
	for {
		st := s.current.Load()
		for n := st.pins.Load(); n > 0; n = st.pins.Load() {
			if st.pins.CompareAndSwap(n, n+1) {
				return st
			}
		}
	}
}

// unpin gives up a pin.
func (s *stacks) unpin(st *stack) {
	if st.pins.Add(-1) > 0 {
		return
	}
	s.Lock()
	defer s.Unlock()
	delete(s.live, st)
	s.notifyLocked()
}

// topLocked returns the layer that accepts inserts.
func (s *stacks) topLocked() *layer {
	layers := s.current.Load().layers
	return layers[len(layers)-1]
}

// pushLocked makes l the layer that accepts inserts.
func (s *stacks) pushLocked(l *layer) {
	s.installLocked(append(slices.Clone(s.current.Load().layers), l))
}

// replace substitutes m for the layers of run. It returns false if the destager has started on one
// of them meanwhile.
func (s *stacks) replace(run []*layer, m *layer) bool {
	s.Lock()
	defer s.Unlock()
	layers := slices.Clone(s.current.Load().layers)
	i := slices.Index(layers, run[0])
	if i < 0 || run[0].busy {
		return false
	}
	s.installLocked(slices.Replace(layers, i, i+len(run), m))
	return true
}

// drop removes the oldest layer, which is in the base now, from the current stack and from those of
// views.
func (s *stacks) drop(l *layer) {
	s.Lock()
	layers := s.current.Load().layers
	if layers[0] != l {
		panic("the layer that was destaged is not the oldest one")
	}
	s.installLocked(slices.Clone(layers[1:]))
	views := slices.Collect(maps.Keys(s.views))
	s.Unlock()
	for _, p := range views {
		p.rebase(l)
	}
}

// olderThanLocked reports whether any live stack ends before seq and so depends on the current
// content of the base. If shadows is true, views are ignored, because shadows preserve their
// content.
func (s *stacks) olderThanLocked(seq ident.Seq, shadows bool) bool {
	if !shadows {
		for p := range s.views {
			if p.end < seq {
				return true
			}
		}
	}

	for st := range s.live {
		if st.view {
			continue
		}

		end := ident.Seq(0)
		if n := len(st.layers); n > 0 {
			end = st.layers[n-1].end
			if end == 0 {
				continue // the layer is still open
			}
		}

		if end < seq {
			return true
		}
	}

	return false
}

// saved records that the destager has finished copying to a shadow, successfully or not.
func (s *stacks) saved() {
	s.Lock()
	defer s.Unlock()
	s.saving = 0
}

// skip lets epochs extend beyond the point that ends at end. It returns false if they already may.
func (s *stacks) skip(end ident.Seq) bool {
	s.Lock()
	defer s.Unlock()
	was := s.skipped
	s.skipped = max(was, end)
	return end > was
}

// oldestPosLocked is the lowest log position that any live stack may read.
func (s *stacks) oldestPosLocked() wal.Pos {
	oldest := ^wal.Pos(0)
	for st := range s.live {
		if len(st.layers) > 0 {
			oldest = min(oldest, st.layers[0].start)
		}
	}
	return oldest
}

// next returns a channel that is closed at the next change. A waiter must get it before checking
// its condition.
func (s *stacks) next() <-chan struct{} {
	s.Lock()
	defer s.Unlock()
	return s.changed
}

// runLocked returns the oldest complete layers after committed, up to a named one. In a group with
// rounds, they end where an epoch may end.
func (s *stacks) runLocked(committed ident.Seq) []*layer {
	var run []*layer
	for _, l := range s.current.Load().layers {
		if l.end != 0 && l.end <= committed {
			continue
		}
		if !l.complete.Load() {
			break
		}
		run = append(run, l)
		if s.rounds.keepsEnd(l) && l.end > s.skipped {
			break
		}
	}

	for n := len(run); n > 0 && !s.rounds.mayEnd(run[n-1].name, run[n-1].end); n-- {
		run = run[:n-1]
	}

	return run
}

// after returns the layers of a stack that are not in a committed point.
func (s *stacks) after(st *stack, committed ident.Seq) []*layer {
	s.Lock() // the open layer is sealed under this lock
	defer s.Unlock()
	var list []*layer
	for _, l := range st.layers {
		if l.end == 0 || l.end > committed {
			list = append(list, l)
		}
	}
	return list
}
