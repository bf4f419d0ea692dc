package planservice

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
)

func TestRefusalKeepsItsAdvice(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{api.Advise(fmt.Errorf("%w: a needs a disk", api.ErrConflict), "add --dir"), "Refused: a needs a disk; add --dir."},
		{api.WithAdvice(fmt.Errorf("%w: no leader", api.ErrConflict), api.Step("to see why", "weir status")), "Refused: no leader. To see why:\n  weir status"},
		{api.Advise(twoCauses{api.ErrConflict}, "add --disk a\nadd --disk b"), "Refused: a needs a disk (the first of 2 causes); add --disk a."},
	} {
		if got := refusalOf(c.err).after("Refused"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

type twoCauses struct{ error }

func (twoCauses) Causes() []string { return []string{"a needs a disk", "b needs a disk"} }

func TestReadinessProblems(t *testing.T) {
	for want, setUp := range map[string]func(*fakeSite){
		"no longer has the group": func(s *fakeSite) { s.groups = s.groups[1:] },
		"cut over or failed over": func(s *fakeSite) { s.fence(s.db, s.db.Head) },
		"cannot be read":          func(s *fakeSite) { s.points = s.points[2:] },
		"would be refused":        func(s *fakeSite) { s.failoverErr = target.ErrNoSpace },
		"first sync":              func(s *fakeSite) { s.db.Volumes[0].Partial = true },
		"is on node p2":           func(s *fakeSite) { s.disks[0].Node = "p2" },
		"serves no clones":        func(s *fakeSite) { s.service.proc.SetAddresses(func(a *api.Addresses) { a.NBDListeners = "" }) },
		"is not a program": func(s *fakeSite) {
			s.service.proc.Config.CheckHooks = map[string]string{"probe": filepath.Join(s.t.TempDir(), "missing")}
			s.must(s.set("shop", strings.Replace(shopFile, "gw/db", "gw/db, check: [hook probe]", 1)))
		},
	} {
		scenario(t, want, func(s *fakeSite) {
			setUp(s)
			got, err := s.service.CheckPlan(s.t.Context(), "shop")
			if p := got.Readiness.Problems; err != nil || len(p) != 1 || !strings.Contains(p[0], want) {
				s.t.Error(p, err)
			}
		})
	}

	scenario(t, "space for drills and earlier points", func(s *fakeSite) {
		s.chosenErr, s.space = target.ErrNoSpace, reserve.Space{Size: 20 << 30, Free: 10 << 30}
		got, err := s.service.CheckPlan(s.t.Context(), "shop")
		if text := fmt.Sprint(got.Readiness.Warnings); err != nil || !got.Readiness.Ready() || !strings.Contains(text, "earlier point") || !strings.Contains(text, "9.0 GiB free") {
			s.t.Error(got.Readiness, err)
		}
	})

	scenario(t, "time to read block devices", func(s *fakeSite) {
		s.db.Volumes[0].Size = 2 << 40
		for kind, want := range map[string]bool{"raw": false, "block": true, "nbd": true} {
			s.disks[0].Kind = kind
			got, err := s.service.CheckPlan(s.t.Context(), "shop")
			if err != nil || !got.Readiness.Ready() || strings.Contains(fmt.Sprint(got.Readiness.Warnings), "about 2h54m46s for 2.0 TiB") != want {
				s.t.Error(kind, got.Readiness, err)
			}
		}
	})

	scenario(t, "only another node has checked", func(s *fakeSite) {
		time.Sleep(checkStale + time.Second)
		s.service.proc.CertName, s.disks = "p2", nil
		if _, err := s.service.CheckPlan(s.t.Context(), "shop"); err != nil || s.service.Summaries()[0].Readiness.Ready() {
			s.t.Error("the plan is still ready", err)
		}
	})
}

func TestSetPlanRefusals(t *testing.T) {
	scenario(t, "wrong name", func(s *fakeSite) { s.refuses("that of plan shop", func() error { return s.set("mail", shopFile) }) })
	scenario(t, "group in two plans", func(s *fakeSite) {
		s.refuses("plan shop", func() error { return s.set("mail", strings.Replace(shopFile, "shop", "mail", 1)) })
	})
}
