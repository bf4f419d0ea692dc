package replicate

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// state returns a function that rolls the store back to its current state.
func (s *store) state() (putBack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term, commits, content := s.term, slices.Clone(s.commits), s.content
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.term, s.commits, s.content = term, commits, content
	}
}

// TestProviderGoesBack repeatedly rolls the provider back, also to before its first point, with the
// gateway running and stopped. Hosts keep writing, and the provider gets their content again.
//
//weir:race-soak-only
//weir:extra
func TestProviderGoesBack(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	v := r.volume("v", 4<<20)
	origin := r.store.state()
	r.start()
	scribble(t, rnd, v, 20)
	r.commit()
	early := r.store.state()
	scribble(t, rnd, v, 20)
	r.commit()

	for i, back := range []func(){early, early, early, origin} {
		was := r.group.Ledger().Committed
		if i >= 2 {
			r.reopen()
			v = r.group.Volumes()[0]
		}

		back()
		if i >= 2 {
			r.start()
		}

		scribble(t, rnd, v, 20)
		r.commit()
		r.same(v)

		if w := r.ship.Status().WentBack; w == nil || w.Committed != was {
			t.Errorf("%d: the status says %+v, committed was %s", i, w, was)
		}
		if now := r.group.Ledger().Committed; now.Timeline == was.Timeline {
			t.Errorf("%d: the old timeline is still in use, although it has had other points", i)
		}

		scribble(t, rnd, v, 5)
		r.commit()
		r.same(v)
	}
}

// forgetful is a provider at which the group belongs to another gateway again.
type forgetful struct{ *store }

func (f forgetful) OpenSession(ctx context.Context, q SessionRequest) (Session, error) {
	if q.Takeover {
		return f.store.OpenSession(ctx, q)
	}
	return Session{}, rpc.ErrForgotten
}

// A gateway whose takeover the cluster has forgotten waits for a decision, while its hosts keep
// writing.
func TestForgottenTakeover(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.slow = forgetful{r.store}
	r.start()

	for r.ship.Status().State != Blocked {
		select {
		case err := <-r.done:
			t.Fatalf("the shipper has ended: %v", err)
		default:
		}
	}

	scribble(t, rand.New(rand.NewPCG(1, 1)), v, 5)
	if err := errors.Join(v.Flush(), r.halt()); err != nil {
		t.Fatal(err)
	}

	r.act = Overwrite
	r.start()
	r.commit()
	r.same(v)
}
