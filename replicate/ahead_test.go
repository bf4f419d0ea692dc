package replicate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// burst seals epochs of one pack each. Each also copies from the previous epoch and overwrites part
// of it.
func (r *rig) burst(epochs int) *intercept.Volume {
	const fresh, copied = inlineBytesMax + 4096, 64 << 10
	v := r.volume("v", int64(epochs+1)*fresh)
	b, noise := make([]byte, fresh+copied), rand.NewChaCha8([32]byte{4})
	for i := range epochs {
		copy(b[fresh:], b)
		_, _ = noise.Read(b[:fresh]) // never fails
		err := v.WriteAt(b, int64(i)*fresh, false)
		if err == nil {
			_, err = r.group.Seal(r.t.Context(), fmt.Sprint("point-", i))
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}

	r.burstMin = 1
	return v
}

// lateStore answers the commit of point-1 only after the next epoch's pack has arrived.
type lateStore struct {
	*store
	t    *testing.T
	once sync.Once
}

func (s *lateStore) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	if c.Name == "point-1" {
		s.once.Do(func() {
			ctx, cancel := context.WithTimeout(ctx, testenv.WaitLimit)
			defer cancel()

			err := testenv.Poll(ctx, func() error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if len(s.packs) != 3 {
					return fmt.Errorf("the next epoch is not put before the commit: the store has %d packs", len(s.packs))
				}
				return nil
			})
			if err != nil {
				s.t.Error(err)
			}
		})
	}

	return s.store.Commit(ctx, term, c, inline)
}

func TestNextEpochTravelsBeforeTheCommit(t *testing.T) {
	r := newRig(t)
	v := r.burst(4)
	r.slow = &lateStore{store: r.store, t: t}
	r.start()
	r.commit()
	r.same(v)
	if n := r.store.commits[2].PackBytes(); n > inlineBytesMax+8192 {
		t.Errorf("%d bytes: what the epoch ahead has of the one before was sent again", n)
	}
}

// TestBurstBreaksAtEveryCall fails each call, before and after its effect, while two epochs are in
// flight. Each point is committed once, in order.
func TestBurstBreaksAtEveryCall(t *testing.T) {
	const first, last = 7, 14 // after the session and the first epoch, two puts and two commits
	for k := first; k <= last; k++ {
		for _, failure := range []error{errors.New("the link broke"), rpc.ErrMissing, rpc.ErrFull} {
			t.Run(fmt.Sprint(k, failure), func(t *testing.T) {
				t.Parallel()
				r := newRig(t)
				v, calls := r.burst(3), 0
				r.store.fault = func(call string, _ bool) error {
					if call == "open" && r.ship.ahead != nil { // safe: called on Run's goroutine
						t.Error("an epoch ahead outlives its session, whose term its puts have")
					}
					if calls++; calls == k {
						return failure
					}
					return nil
				}

				r.start()
				r.commit()
				r.same(v)

				if err := r.halt(); err != nil || calls < k || len(r.store.commits) != 3 {
					t.Errorf("%d calls, %d commits, %v", calls, len(r.store.commits), err)
				}
			})
		}
	}
}
