package replicate

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// slowStore delays each response and reports the given server timing.
type slowStore struct {
	*store
	late time.Duration
	says rpc.ServerTiming
}

func (s *slowStore) wait(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(s.late):
	}
	rpc.RecordServerTiming(ctx, s.says)
}

func (s *slowStore) PutPack(ctx context.Context, g ident.GroupID, term uint64, p pack.Pack) error {
	s.wait(ctx)
	return s.store.PutPack(ctx, g, term, p)
}

func (s *slowStore) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	s.wait(ctx)
	return s.store.Commit(ctx, term, c, inline)
}

// TestStages slows one stage of the real path at a time, and checks that the time is attributed to
// it.
//
//weir:race-soak-only
//weir:extra
func TestStages(t *testing.T) {
	const (
		late   = time.Second // per call
		epochs = 2           // each makes at least one call
	)

	for _, tc := range []struct {
		want stages.Stage
		late time.Duration
		says rpc.ServerTiming
	}{
		{want: stages.Packaging},
		{want: stages.Link, late: late},
		{want: stages.ProviderDisk, late: late, says: rpc.ServerTiming{Disk: late}},
		{want: stages.Quorum, late: late, says: rpc.ServerTiming{Quorum: late}},
	} {
		t.Run(tc.want.String(), func(t *testing.T) {
			r := newRig(t)
			r.slow = &slowStore{r.store, tc.late, tc.says}
			v := r.volume("v", 32<<20)
			r.start()

			rnd := rand.New(rand.NewPCG(1, 2))
			for range epochs {
				scribble(t, rnd, v, 100)
				r.commit()
			}

			s := r.ship.Stages()
			got := s.Totals.Times
			if least := epochs * tc.late; got[tc.want] < least {
				t.Errorf("%v took %v, it was made to take %v at least", tc.want, got[tc.want], least)
			}

			for _, other := range []stages.Stage{stages.Packaging, stages.Link, stages.ProviderDisk, stages.Quorum} {
				if other == stages.Packaging && tc.late > 0 {
					continue // depends on the CPU, so it is unbounded on a loaded machine
				}
				if other != tc.want && got[other] >= got[tc.want] {
					t.Errorf("%v took %v, %v took %v", other, got[other], tc.want, got[tc.want])
				}
			}

			if s.Totals.CPU <= 0 || s.Totals.HostBytes == 0 || s.Totals.PackBytes == 0 {
				t.Errorf("%+v", s.Totals)
			}
		})
	}
}
