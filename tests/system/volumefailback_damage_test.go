package system

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Each round trip damages one kind of file of a held failback at home, and one of the served group
// at the standby site. The volumes must come home with the right content, without a further
// command.
//
//weir:full-only
func TestVolumeFailbackDamageSweep(t *testing.T) {
	s, rng := startServedSites(t), rand.New(rand.NewPCG(testenv.Seed(t), 0))
	sites := []struct {
		daemon **harness.Daemon
		kinds  *regexp.Regexp
	}{
		{&s.gateway, regexp.MustCompile(`^(unsent|failbacks):|\.restoring:|:saved-`)},
		{&s.standby, regexp.MustCompile(`^(gateway\.json|failbacks:)|^groups:main:(checkpoint|.*\.leaf$)`)},
	}

	for trip, trips := 0, 1; trip < trips; trip++ {
		s.failOver()
		s.hold()
		s.change(s.standby, "w", 64<<10)

		for _, site := range sites {
			d := *site.daemon
			s.must(d.Stop())
			files := damagetest.Read(t, d.Data, 8<<20)
			kinds := slices.DeleteFunc(files.Kinds(), func(kind string) bool { return !site.kinds.MatchString(kind) })
			trips = max(trips, len(kinds))

			for _, i := range rng.Perm(len(damagetest.Changes)) {
				how := damagetest.Changes[i]
				if victims := files.Victims(kinds[trip%len(kinds)], how, nil); len(victims) > 0 {
					files.Apply(t, d.Data, victims[rng.IntN(len(victims))], how, nil, rng)
					break
				}
			}

			*site.daemon = start(t, s.ctx, d.Spec)
			s.forgetHosts(*site.daemon)
		}

		s.proceed()
		s.awaitStage(api.StageDone)
		s.expectHome()
	}
}
