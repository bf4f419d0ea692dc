package planservice

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestDrillFailsAnUnusablePointOfAServedGroup(t *testing.T) {
	for want, damage := range map[string]func(*fakeSite){
		"ranges are lost":   func(s *fakeSite) { s.lost = api.VolumeRanges{{Volume: "db", Len: 4096}} },
		errInjected.Error(): func(s *fakeSite) { s.readErr = errInjected },
		"first sync":        func(s *fakeSite) { s.db.Volumes[0].Partial = true },
	} {
		scenario(t, want, func(s *fakeSite) {
			s.must(s.set("shop", "name: shop\nsteps: [[{group: gw/db, serve: true}]]"))
			s.must(s.drill())
			damage(s)
			s.must(s.service.execute(s.t.Context(), "shop", s.worker().record.ID))
			if r := s.plan().runs[0]; r.Result != api.ResultFailed || !strings.Contains(r.Machines[0].Explanation, want) {
				s.t.Errorf("%+v", r.Run)
			}
		})
	}
}

func TestOnlyAttachedVolumesAreServed(t *testing.T) {
	scenario(t, "refusals", func(s *fakeSite) {
		s.web.Machine = &rpc.MachineRecord{Name: "web", Kind: api.SourceVM}
		for entry, want := range map[string]string{
			"machine: web":               "web is a protected machine",
			"others: all":                "others is for machines that boot",
			"group: gw/db, check: agent": "check is for machines that boot",
		} {
			s.refuses(want, func() error { return s.set("shop", "name: shop\nsteps: [[{serve: true, "+entry+"}]]") })
		}
	})
}
