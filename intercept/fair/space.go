package fair

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// Space is a disk space budget that several write logs share. It is safe for concurrent use.
//
// Each log has a limit that varies with the usage of the other logs. A log above its limit gets no
// new files and is expected to shrink, but it is not stopped: a burst in another group must not
// make its writes fail.
type Space struct {
	mu     sync.Mutex
	budget int64 // bytes; at least target
	target int64 // see SetBudget
	shares []*Share
	files  int64 // total bytes of the files of all shares
	claims int   // number of shares with claims set
}

// Share is one log's part of a Space.
type Share struct {
	space       *Space
	least, most int64 // bounds of the limit
	wake        func()
	limit       atomic.Int64

	// Guarded by space.mu.
	weight   int64
	used     int64 // bytes that the log cannot release immediately
	files    int64 // total bytes of the log's files, including free ones
	wants    bool  // the log needs a file that Take refused
	entitled bool  // the last file that it requested was within its limit
	claims   bool  // wants && entitled
}

// headroom keeps 1/headroom of the budget out of reach of any single log while there are several.
// The other logs can then start a burst even if the largest one cannot shrink.
const headroom = 8

// NewSpace returns a space of budget bytes.
func NewSpace(budget int64) *Space { return &Space{budget: budget, target: budget} }

// SetBudget changes the budget. A smaller one takes effect as the logs shrink, so that no write has
// to wait for it.
func (s *Space) SetBudget(budget int64) { s.change(func() { s.target = budget }) }

// Used returns the total usage of all logs and the budget, in bytes.
func (s *Space) Used() (used, budget int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.shares {
		used += h.used
	}
	return used, s.budget
}

// Join adds a log with weight 1 whose limit stays between least and most bytes. wake is called when
// the log should check Limit, Take or ShouldShrink again. It must not block or call the Space.
func (s *Space) Join(least, most int64, wake func()) *Share {
	h := &Share{space: s, least: least, most: most, wake: wake, weight: 1}
	s.change(func() { s.shares = append(s.shares, h) })
	return h
}

// change runs fn under the lock and then recomputes the limits of all shares.
func (s *Space) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	fn()
	var kept, demand, weights int64
	for _, h := range s.shares {
		kept, demand, weights = kept+h.reservedBytes(), demand+h.demand(), weights+h.weight
	}

	s.budget = max(s.target, min(s.budget, 2*demand))
	most, perWeight := s.budget, s.budget/max(weights, 1)
	if len(s.shares) > 1 {
		most -= s.budget / headroom
	}
	if demand > s.budget {
		perWeight = s.perWeightLocked(weights)
	}

	for _, h := range s.shares {
		fair := max(perWeight*h.weight, s.budget-(demand-h.demand()))
		limit := max(h.least, min(fair, s.budget-(kept-h.reservedBytes()), most, h.most))
		if was := h.limit.Swap(limit); limit < was && max(h.files, 2*h.used) > limit || limit > was && h.wants {
			h.wake()
		}
	}
}

// perWeightLocked returns the number of bytes per unit of weight that exhausts the budget when no
// log gets more than its demand (weighted max-min fairness).
func (s *Space) perWeightLocked(weights int64) (perWeight int64) {
	slices.SortFunc(s.shares, func(a, b *Share) int { return cmp.Compare(a.demand()/a.weight, b.demand()/b.weight) })
	left := s.budget
	for _, h := range s.shares {
		if perWeight = left / weights; h.demand() > perWeight*h.weight {
			break
		}
		left, weights = left-h.demand(), weights-h.weight
	}
	return perWeight
}

// reservedBytes returns the bytes that are currently unavailable to other logs. Even an empty log
// has files.
func (h *Share) reservedBytes() int64 { return max(h.used, min(h.files, h.least/2)) }

// demand returns the limit that the log would like: twice its usage, because a log works best when
// it is at most half full.
func (h *Share) demand() int64 { return max(h.reservedBytes(), min(2*h.used, h.most)) }

// Limit returns how many bytes the log may currently use.
func (h *Share) Limit() int64 { return h.limit.Load() }

// SetWeight sets the weight, at least 1.
func (h *Share) SetWeight(weight int) { h.space.change(func() { h.weight = int64(weight) }) }

// SetUsed records how many bytes the log uses.
func (h *Share) SetUsed(n int64) { h.space.change(func() { h.used = n }) }

// Take charges a new file of n bytes if both the log's limit and the budget allow it, and reports
// whether they did.
func (h *Share) Take(n int64) bool {
	s := h.space
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.entitled = h.files+n <= h.Limit(); !h.entitled || s.files+n > s.budget {
		return false
	}
	h.addLocked(n)
	return true
}

// Add charges n bytes of files regardless of the budget. A negative n accounts for released space.
func (h *Share) Add(n int64) {
	h.space.mu.Lock()
	defer h.space.mu.Unlock()
	h.addLocked(n)
}

func (h *Share) addLocked(n int64) {
	h.files += n
	h.space.files += n
	for _, o := range h.space.shares {
		if n < 0 && o.wants {
			o.wake()
		}
	}
}

// Want records whether the log needs a file that Take refused. If that file was within the log's
// limit, the other logs are asked to delete their free files.
func (h *Share) Want(on bool) {
	s := h.space
	s.mu.Lock()
	defer s.mu.Unlock()

	was := h.claims
	h.wants, h.claims = on, on && h.entitled
	if h.claims == was {
		return
	}

	if was {
		s.claims--
		return
	}

	s.claims++
	for _, o := range s.shares {
		if o != h && o.files > o.least {
			o.wake()
		}
	}
}

// ShouldShrink reports whether the log should delete its free files.
func (h *Share) ShouldShrink() bool {
	s := h.space
	s.mu.Lock()
	defer s.mu.Unlock()
	return h.files > h.Limit() || s.claims > 0 && h.files > h.least
}

// Leave removes the log and its files from the accounting.
func (h *Share) Leave() {
	h.Want(false)
	s := h.space
	s.change(func() {
		h.addLocked(-h.files)
		s.shares = slices.DeleteFunc(s.shares, func(o *Share) bool { return o == h })
	})
}
