package planservice

import (
	"context"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/plans/planrun"
)

func (s *fakeSite) CheckFiles(context.Context, []planrun.StandbyFile) api.Readiness {
	return api.Readiness{}
}

// refusingHypervisor cannot open any file.
type refusingHypervisor struct{ hypervisorChecker }

func (refusingHypervisor) CheckFiles(_ context.Context, files []planrun.StandbyFile) (r api.Readiness) {
	for _, f := range files {
		r.AddProblem(f.Path, "")
	}
	return r
}

func TestOnlyPassedTrialsAreRemembered(t *testing.T) {
	for name, outdate := range map[string]func(*fakeSite){
		"an hour passes": func(*fakeSite) { time.Sleep(checkEvery) },
		"a user checks": func(s *fakeSite) {
			_, err := s.service.CheckPlan(s.t.Context(), "shop")
			s.must(err)
		},
	} {
		scenario(t, name, func(s *fakeSite) {
			expect := func(h hypervisorChecker, problems int) {
				s.t.Helper()
				if got := s.service.trials.check(s.t.Context(), h, []planrun.StandbyFile{{Path: "/srv/a"}}); len(got.Problems) != problems {
					s.t.Errorf("got %q, want %d problems", got.Problems, problems)
				}
			}
			expect(s, 0)
			expect(refusingHypervisor{}, 0)
			outdate(s)
			expect(refusingHypervisor{}, 1)
			expect(refusingHypervisor{}, 1)
		})
	}
}
