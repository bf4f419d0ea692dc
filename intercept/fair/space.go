package fair

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// Space is one budget for the files of several logs. Safe for concurrent use.
//
// Each log has a limit, which moves with what the others use. One that finds itself above it gets no new file and is expected to
// shrink, but is not stopped: a neighbour's burst must not fail its writes.
type Space struct {
	budget int64 // bytes

	mu     sync.Mutex
	shares []*Share
	files  int64 // bytes, of all
	claims int   // of shares
}

// Share is one log's part of a Space.
type Share struct {
	space       *Space
	least, most int64 // bounds of the limit
	wake        func()
	limit       atomic.Int64

	// Guarded by space.mu.
	weight   int64
	used     int64 // bytes that it can not give up at once
	files    int64 // bytes, spare files included
	wants    bool  // a file that it was refused
	entitled bool  // its limit had room for the last one that it asked for
	claims   bool  // both
}

// headroom is the part of the budget that no single log gets while there are others: they begin their bursts in it, also when that
// one can not shrink.
const headroom = 8

// NewSpace returns a space of budget bytes.
func NewSpace(budget int64) *Space { return &Space{budget: budget} }

// Used returns what all logs use, and the budget, in bytes.
func (s *Space) Used() (used, budget int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.shares {
		used += h.used
	}
	return used, s.budget
}

// Join adds a log of weight 1 whose limit stays between least and most bytes. wake tells it to look at Limit, Take or Crowded again;
// it must neither block nor call the space.
func (s *Space) Join(least, most int64, wake func()) *Share {
	h := &Share{space: s, least: least, most: most, wake: wake, weight: 1}
	s.change(func() { s.shares = append(s.shares, h) })
	return h
}

// change runs fn and divides the budget anew.
func (s *Space) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	var kept, demand, weights int64
	for _, h := range s.shares {
		kept, demand, weights = kept+h.kept(), demand+h.demand(), weights+h.weight
	}
	most, perWeight := s.budget, s.budget/max(weights, 1)
	if len(s.shares) > 1 {
		most -= s.budget / headroom
	}
	if demand > s.budget {
		perWeight = s.perWeightLocked(weights)
	}
	for _, h := range s.shares {
		fair := max(perWeight*h.weight, s.budget-(demand-h.demand()))
		limit := max(h.least, min(fair, s.budget-(kept-h.kept()), most, h.most))
		if was := h.limit.Swap(limit); limit < was && max(h.files, 2*h.used) > limit || limit > was && h.wants {
			h.wake()
		}
	}
}

// perWeightLocked returns the bytes for each unit of weight at which the budget is used up, if nobody gets more than it demands.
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

// kept is what the others can not have now: an empty log has files too.
func (h *Share) kept() int64 { return max(h.used, min(h.files, h.least/2)) }

// demand is what the log would like. It is at ease up to half of its limit.
func (h *Share) demand() int64 { return max(h.kept(), min(2*h.used, h.most)) }

// Limit is how many bytes the log may use at present.
func (h *Share) Limit() int64 { return h.limit.Load() }

// SetWeight sets the weight, at least 1.
func (h *Share) SetWeight(weight int) { h.space.change(func() { h.weight = int64(weight) }) }

// SetUsed says how many bytes the log uses.
func (h *Share) SetUsed(n int64) { h.space.change(func() { h.used = n }) }

// Take counts a new file of n bytes, if limit and budget have room for it.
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

// Add counts n bytes of files whatever the budget says; below 0, files that are gone.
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

// Want says whether the log lacks a file that Take has refused. If that was within its limit, the others give up their spare files.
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

// Crowded reports whether the log shall give up its spare files.
func (h *Share) Crowded() bool {
	s := h.space
	s.mu.Lock()
	defer s.mu.Unlock()
	return h.files > h.Limit() || s.claims > 0 && h.files > h.least
}

// Leave takes the log out of the space, with its files.
func (h *Share) Leave() {
	h.Want(false)
	s := h.space
	s.change(func() {
		h.addLocked(-h.files)
		s.shares = slices.DeleteFunc(s.shares, func(o *Share) bool { return o == h })
	})
}
