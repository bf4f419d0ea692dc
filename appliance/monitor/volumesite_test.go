package monitor

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// newVolumeSite returns a site whose gateway kvm1 has two groups of attached volumes, and its empty
// default group.
func newVolumeSite(t *testing.T, withPlan bool) *watchedSite {
	s := newWatchedSite(t)
	s.cluster.Groups, s.plan.Groups = s.cluster.Groups[:3], s.plan.Groups[:2]
	s.other.Volumes = make([]api.Volume, 2)

	empty := s.cluster.Groups[2]
	empty.Name, empty.GatewayName, empty.Volumes = api.DefaultGroup, "kvm1", nil
	s.on("", func(g *rpc.GroupStatus) { g.Machine = nil })

	for i := range s.plan.Groups {
		s.plan.Groups[i].Serve = true
	}
	if !withPlan {
		s.plan = api.PlanSummary{}
	}
	return s
}

// withVolumes changes the groups that have volumes.
func (s *watchedSite) withVolumes(change func(*rpc.GroupStatus)) {
	for _, g := range s.cluster.Groups[:2] {
		change(g)
	}
}

func TestVolumesWithoutAPlanGetOneMailForEachStage(t *testing.T) {
	s := newVolumeSite(t, false)
	s.on("kvm1", lose)
	s.expect("", "Fail over:\n  https://p1:7700/failover\n")

	s.withVolumes(func(g *rpc.GroupStatus) {
		g.GatewayName, g.Contact.State, *g.Contact.AgeMs = "gw2", api.GatewayHeard, 0
		g.Machine = &rpc.MachineRecord{
			Name: "kvm1-" + g.Name,
			Home: &rpc.MachineHome{Gateway: "kvm1", Group: g.Name},
			Live: &rpc.MachinePlace{Node: "p1", Term: 2, Gateway: "gw2"},
		}
	})
	s.expect("", "The failover has finished, and 2 groups are at the standby site.")

	s.on("kvm1", func(g *rpc.GroupStatus) { g.Contact.State, *g.Contact.AgeMs = api.GatewayHeard, 0 })
	s.relay("kvm1",
		&rpc.HostAlert{Rule: api.RuleReadOnly, Subject: "db", Value: 1},
		&rpc.HostAlert{Rule: api.RuleReadOnly, Subject: "erp", Value: 1})
	s.expect("", "weir failback kvm1\n")

	s.withVolumes(func(g *rpc.GroupStatus) { g.GatewayName, g.Machine.Live = "kvm1", nil })
	s.cluster.Hosts = nil
	s.expect("", "The failback has finished. 2 groups are at home")
}

func TestCutoverOfPlannedVolumesLeadsToServingThem(t *testing.T) {
	s := newVolumeSite(t, true)
	s.withVolumes(func(g *rpc.GroupStatus) { g.Contact.State = api.GatewayMoved })
	s.tick()

	got := s.situation
	if got.Label != "Serve the volumes" || got.Command != "weir migrate cutover kvm1/db" || strings.Contains(got.Text, "machine") {
		t.Errorf("%+v", got)
	}
}

func TestHandedOverGroupKeepsItsName(t *testing.T) {
	run := api.FailbackRun{Stage: api.StageStopping}
	var groups []api.Group
	for _, name := range []string{"db", "web"} {
		groups = append(groups, api.Group{ID: name, Name: name, Migration: "following", Gateway: &api.GatewayContact{Name: "gw2"}})
		run.Machines = append(run.Machines, api.FailbackMachine{
			GroupID: name,
			Home:    "gw1",
			Served:  true,
			Aliases: []string{"gw1/" + name, "gw2/" + name, name},
		})
	}
	run.Machines[0].Finished = []string{"stop", "seal"}

	markReturning(groups, []api.FailbackRun{run})
	for _, g := range groups {
		if g.Title() != "gw1/"+g.Name || g.Migration != "" || g.Closed != (g.Name == "db") {
			t.Errorf("%+v", g)
		}
	}
	if text := run.Text(); !strings.HasSuffix(text, "closed at both sites: volume db") {
		t.Errorf("the failback is %s", text)
	}
}
