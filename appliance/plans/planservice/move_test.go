package planservice

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestPrepareMoveRefusals(t *testing.T) {
	const noDisk = "no filled standby disk"
	for _, c := range []struct {
		name  string
		setUp func(*fakeSite)
		want  string
	}{
		{"group of another gateway", func(s *fakeSite) { s.web.GatewayName = "other" }, "all belong to gateway"},
		{"drill is running", func(s *fakeSite) { s.must(s.drill()) }, "has not finished"},
		{"not ready", func(s *fakeSite) { s.hostProblems = []string{"no memory"} }, "not ready"},
		{"disk is not in the migration", func(s *fakeSite) { s.disks[0].ID = "other" }, noDisk},
		{"disk of another group", func(s *fakeSite) { s.disks[0].GroupID = "other" }, noDisk},
		{"disk is empty", func(s *fakeSite) { s.disks[0].Point = api.Point{} }, noDisk},
		{"disk in conflict", func(s *fakeSite) { s.disks[0].State = api.DiskConflict }, noDisk},
		{"disk on another node", func(s *fakeSite) {
			s.disks = append(s.disks, s.disks[0])
			s.disks[0].Node, s.disks[2].ID = "p2", "other"
		}, noDisk},
	} {
		scenario(t, c.name, func(s *fakeSite) {
			c.setUp(s)
			s.refuses(c.want, func() error { return s.move(rpc.MovePrepare) })
		})
	}
}

// The machines of a move start only when nothing else writes to their disks.
func TestStartMove(t *testing.T) {
	cutOver := func(s *fakeSite) {
		s.must(s.move(rpc.MovePrepare))
		s.db.Contact.State, s.web.Contact.State, s.disks = api.GatewayMoved, api.GatewayMoved, nil
	}

	for _, c := range []struct {
		name  string
		setUp func(*fakeSite)
		want  string
	}{
		{"not cut over", func(s *fakeSite) { s.web.Contact.State = api.GatewayHeard }, "cutover of gw/web"},
		{"failed over", func(s *fakeSite) { s.fence(s.web, s.web.Head) }, "cutover of gw/web"},
		{"disk is attached", func(s *fakeSite) { s.disks = []api.Disk{{ID: "web"}} }, "cutover of gw/web"},
		{"another node", func(s *fakeSite) { s.service.proc.CertName = "p2" }, "has not prepared"},
		{"cancelled", func(s *fakeSite) { s.must(s.move(rpc.MoveCancel)) }, "has not prepared"},
	} {
		scenario(t, c.name, func(s *fakeSite) {
			cutOver(s)
			c.setUp(s)
			s.refuses(c.want, func() error { return s.move(rpc.MoveStart) })
		})
	}

	scenario(t, "repeated cutover", func(s *fakeSite) {
		cutOver(s)
		s.must(errors.Join(s.move(rpc.MovePrepare), s.move(rpc.MoveStart), s.move(rpc.MoveCancel)))
		if p, err := s.prepare(); err != nil || p.Disks["db"].Place != "/standby/db" || s.plan().runs[0].State != api.RunRunning || len(s.plan().Stops) > 0 {
			s.t.Error(p, err, s.plan())
		}
	})
}
