package restoremachine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// hourlyRounds has a regular round an hour after the restore, and serves each request with the next
// of its prepared rounds.
type hourlyRounds struct {
	restored time.Time
	prepared []time.Duration // the moments of the requested rounds, relative to the restore; further requests fail
	ended    bool

	sealed   *api.SealedRound
	requests int
}

func (r *hourlyRounds) request(context.Context) error {
	r.requests++
	if r.requests > len(r.prepared) {
		return errors.New("the VM is starting")
	}
	r.sealed = &api.SealedRound{Moment: r.restored.Add(r.prepared[r.requests-1])}
	return nil
}

func (r *hourlyRounds) last() (*api.SealedRound, bool) {
	if regular := r.restored.Add(time.Hour); !time.Now().Before(regular) {
		r.sealed = &api.SealedRound{Moment: regular}
	}
	return r.sealed, !r.ended
}

func TestAwaitRound(t *testing.T) {
	const early = -time.Millisecond
	for _, tc := range []struct {
		name     string
		request  bool
		prepared []time.Duration
		requests int
		moment   time.Duration
	}{
		{"a round at the moment of the restore counts", true, []time.Duration{0}, 1, 0},
		{"a request that an early round serves is repeated", true, []time.Duration{early, time.Second}, 2, time.Second},
		{"a request is repeated only once", true, []time.Duration{early, early, 0}, 2, time.Hour},
		{"a failed request is not repeated", true, nil, 1, time.Hour},
		{"without a request, the regular round counts", false, []time.Duration{0}, 0, time.Hour},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &hourlyRounds{restored: time.Now(), prepared: tc.prepared}
				got := awaitRound(t.Context(), r, r.restored, tc.request)
				if got == nil || got.Moment.Sub(r.restored) != tc.moment || r.requests != tc.requests {
					t.Errorf("the round is %+v after %d requests, want the moment %v after %d", got, r.requests, tc.moment, tc.requests)
				}
			})
		})
	}
}

func TestAwaitRoundEndsWithTheProtection(t *testing.T) {
	r := &hourlyRounds{restored: time.Now(), prepared: []time.Duration{-time.Second}, ended: true}
	if got := awaitRound(t.Context(), r, r.restored, true); got != nil {
		t.Errorf("the round %+v from before the restore counts", got)
	}
}
