package planservice

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/plans/planmove"
)

// beginMove leaves a move of both machines waiting for their gateway.
func (s *fakeSite) beginMove() {
	s.db.Contact.State, s.web.Contact.State = api.GatewayHeard, api.GatewayHeard
	s.must(s.moveAtNode())
}

func (s *fakeSite) reportBoth(stage planmove.Stage) {
	s.reportStage("gw", s.db, stage)
	s.reportStage("gw", s.web, stage)
}

func TestMoveRefusals(t *testing.T) {
	const noDisk = "no filled standby disk"
	for _, c := range []struct {
		name  string
		setUp func(*fakeSite)
		want  string
	}{
		{"drill is running", func(s *fakeSite) { s.must(s.drill()) }, "has not finished"},
		{"disk of another group", func(s *fakeSite) { s.disks[0].GroupID = "other" }, noDisk},
		{"disk is empty", func(s *fakeSite) { s.disks[0].Point = api.Point{} }, noDisk},
		{"disk in conflict", func(s *fakeSite) { s.disks[0].State = api.DiskConflict }, noDisk},
		{"disk on another node", func(s *fakeSite) { s.disks[0].Node = "p2" }, "node p2"},
	} {
		twoHosts(t, c.name, func(s *fakeSite) {
			c.setUp(s)
			s.refuses(c.want, s.moveAtNode)
		})
	}
}

// The machines of a move start only when nothing else writes to their disks.
func TestStartMove(t *testing.T) {
	for name, setUp := range map[string]func(*fakeSite){
		"not cut over":     func(s *fakeSite) { s.web.Contact.State = api.GatewayHeard },
		"failed over":      func(s *fakeSite) { s.fence(s.web, s.web.Head) },
		"disk is attached": func(s *fakeSite) { s.disks = []api.Disk{{ID: "web"}} },
	} {
		scenario(t, name, func(s *fakeSite) {
			s.beginMove()
			s.reportBoth(planmove.Verified)
			s.db.Contact.State, s.web.Contact.State, s.disks = api.GatewayMoved, api.GatewayMoved, nil
			setUp(s)
			s.reportBoth(planmove.Ended)

			time.Sleep(2 * time.Minute)
			s.expectOnlyDBToStart("does not show")
		})
	}
}
