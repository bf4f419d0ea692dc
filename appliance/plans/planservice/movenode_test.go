package planservice

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/replicate/rpc"
)

// twoHosts runs a scenario in which web belongs to the gateway other, and both gateways are online.
func twoHosts(t *testing.T, name string, test func(*fakeSite)) {
	scenario(t, name, func(s *fakeSite) {
		s.db.Contact.State, s.web.Contact.State, s.web.GatewayName = api.GatewayHeard, api.GatewayHeard, "other"
		test(s)
	})
}

func (s *fakeSite) moveAtNode() error {
	return s.submit(func(ctx context.Context, report func(api.Progress)) (api.Run, error) {
		return s.service.CutoverPlan(ctx, api.PlanCutoverRequest{Plan: "shop"}, report)
	})
}

// reportStage returns how far the cutover of g may go.
func (s *fakeSite) reportStage(gateway string, g *rpc.GroupStatus, stage planmove.Stage) planmove.Stage {
	return s.orderAfter(gateway, g, stage).Until
}

// orderAfter reports a stage of the cutover of g, and returns its order.
func (s *fakeSite) orderAfter(gateway string, g *rpc.GroupStatus, stage planmove.Stage) planmove.Order {
	id := describe.UUID(g.Group)
	report, _ := json.Marshal(planmove.Report{Attempt: s.plan().runs[0].Cutover.Attempt, Groups: map[string]planmove.Update{id: {Stage: stage, Disks: []string{g.Name}}}})
	reply, err := s.service.MovePlan(s.t.Context(), &rpc.MovePlanRequest{
		Plan:    "shop",
		Gateway: gateway,
		Action:  rpc.MoveExchange,
		Report:  report,
	})
	s.must(err)
	var orders planmove.Orders
	s.must(json.Unmarshal(reply.Orders, &orders))
	return orders.Groups[id]
}

func (s *fakeSite) expectOnlyDBToStart(reason string) {
	s.t.Helper()
	s.service.watchMoves(s.t.Context())
	if r := s.plan().runs[0]; r.State != api.RunRunning || !isPending(r.Machines[0]) || isPending(r.Machines[1]) || !strings.Contains(r.Machines[1].Explanation, reason) {
		s.t.Errorf("%+v", r)
	}
}

func TestMoveAtNode(t *testing.T) {
	twoHosts(t, "the first step has no disk", func(s *fakeSite) {
		s.disks = s.disks[1:]
		s.refuses("it starts after gw/db", s.moveAtNode)
	})

	twoHosts(t, "not ready", func(s *fakeSite) {
		s.hostProblems = []string{"no memory"}
		s.refuses("no memory", s.moveAtNode)
	})

	twoHosts(t, "a gateway acts only for its own machines", func(s *fakeSite) {
		s.must(s.moveAtNode())
		if s.reportStage("gw", s.web, planmove.Verified) != planmove.Requested || s.reportStage("gw", s.db, planmove.Drained) != planmove.Drained || s.service.MovesOf("stranger") != nil {
			s.t.Error(s.plan().runs[0].Cutover)
		}

		s.must(s.moveAtNode())
	})

	twoHosts(t, "a gateway of an earlier release", func(s *fakeSite) {
		s.must(s.moveAtNode())
		s.reportStage("gw", s.db, planmove.Drained)
		time.Sleep(2 * time.Minute)
		s.service.watchMoves(s.t.Context())
		s.reportStage("gw", s.db, planmove.Verified)
		s.db.Contact.State, s.disks = api.GatewayMoved, s.disks[1:]
		s.reportStage("gw", s.db, planmove.Ended)
		s.expectOnlyDBToStart("has not answered")
	})

	twoHosts(t, "a cutover that the cluster does not show", func(s *fakeSite) {
		s.must(s.moveAtNode())
		for _, stage := range []planmove.Stage{planmove.Verified, planmove.Ended} {
			s.reportStage("gw", s.db, stage)
			s.reportStage("other", s.web, stage)
		}
		s.db.Contact.State, s.disks = api.GatewayMoved, s.disks[1:]
		time.Sleep(2 * time.Minute)
		s.expectOnlyDBToStart("does not show")
	})
}

// A gateway learns which of its groups another gateway will serve, so that it closes them to hosts.
func TestOrdersNameServedGroups(t *testing.T) {
	scenario(t, "volumes and a machine", func(s *fakeSite) {
		s.must(s.set("shop", "name: shop\non: kvm1\nsteps: [[{group: gw/db, serve: true}, {group: gw/web}]]"))
		s.beginMove()

		db, web := s.orderAfter("gw", s.db, planmove.Accepted), s.orderAfter("gw", s.web, planmove.Accepted)
		if !db.Serve || web.Serve {
			s.t.Errorf("the order for the served group is %+v, and that for the machine %+v", db, web)
		}
	})
}

func TestStoredMove(t *testing.T) {
	var r runRecord
	text, err := os.ReadFile("testdata/move-0.5.0.json")
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil || r.Cutover.OrdersFor("gw1").Groups["a"] != (planmove.Order{Recorded: planmove.Verified, Until: planmove.Ended}) || r.Cutover.Moving()["b"] {
		t.Errorf("%+v, %v", r.Cutover, err)
	}
}
