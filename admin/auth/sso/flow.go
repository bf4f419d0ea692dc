package sso

import (
	"sync"
	"time"
)

const (
	flowLife = 10 * time.Minute
	flowsMax = 1000
)

// flow is a login in progress.
type flow struct {
	nonce, verifier, next, redirect string
	at                              time.Time
}

// flows holds the logins in progress, keyed by their state parameter. It is safe for concurrent
// use.
type flows struct {
	mu      sync.Mutex
	byState map[string]flow
}

// add stores a flow, and evicts the oldest if there are too many.
func (f *flows) add(state string, x flow) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.byState == nil {
		f.byState = make(map[string]flow)
	}

	oldest := ""
	for s, y := range f.byState {
		switch {
		case x.at.Sub(y.at) > flowLife:
			delete(f.byState, s)
		case oldest == "" || y.at.Before(f.byState[oldest].at):
			oldest = s
		}
	}

	if len(f.byState) >= flowsMax {
		delete(f.byState, oldest)
	}

	f.byState[state] = x
}

// take removes and returns the flow for a state.
func (f *flows) take(state string, now time.Time) (flow, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x, ok := f.byState[state]
	delete(f.byState, state)
	return x, ok && now.Sub(x.at) <= flowLife
}
