package api

import "testing"

func TestStandings(t *testing.T) {
	degraded := Health{State: HealthDegraded, Reason: "why"}
	for want, changes := range map[Standing][]func(*Status, *Group){
		InStep: {
			func(_ *Status, g *Group) { g.LagSeconds = 2 },
			func(_ *Status, g *Group) { g.Migration = "done" }, // and has come back
			func(s *Status, _ *Group) { s.Alerts = []Alert{{Level: "error", Group: "other", Text: "why"}} },
		},
		Lagging: {
			func(_ *Status, g *Group) { g.LagSeconds = 6 },
			func(_ *Status, g *Group) { g.LagSeconds, g.ObjectiveSeconds = 2, 1 },
			func(_ *Status, g *Group) { g.CutOff, g.Health = true, degraded },
			func(_ *Status, g *Group) { g.Gateway = &GatewayContact{Name: "gw", State: GatewayStopped} },
			func(s *Status, _ *Group) { s.Volumes = []Volume{{Group: "shop", FirstSync: &FirstSync{}}} },
		},
		Moving: {
			func(s *Status, _ *Group) { s.Volumes = []Volume{{Group: "shop", MovingTo: "mail"}} },
			func(_ *Status, g *Group) { g.Migration, g.LagSeconds = "following", 60 },
			func(_ *Status, g *Group) { g.Failback, g.Moved, g.Replication = FailbackFilling, true, "fenced" },
		},
		MovedAway: {func(_ *Status, g *Group) { g.Moved, g.Replication, g.Choices = true, "fenced", []string{ActRestore} }},
		Unused:    {func(_ *Status, g *Group) { g.Volumes = nil }},
		NeedsPerson: {
			func(_ *Status, g *Group) { g.Volumes, g.Choices = nil, []string{ActRestore} },
			func(_ *Status, g *Group) { g.Replication = "off" },
			func(_ *Status, g *Group) { g.Migration, g.StalledDisks = "following", 1 },
			func(_ *Status, g *Group) { g.Migration, g.Moved = "fenced", true },
			func(_ *Status, g *Group) { g.CutOff, g.Health, g.Log.Waiting = true, degraded, true },
			func(_ *Status, g *Group) { g.Gateway = &GatewayContact{Name: "gw", State: GatewaySilent} },
			func(s *Status, _ *Group) { s.Alerts = []Alert{{Level: "error", Group: "shop", Text: "why"}} },
		},
	} {
		for i, change := range changes {
			s := Status{Groups: []Group{{Name: "shop", ID: "1", Replication: "on", Volumes: []string{"web"}}}}
			change(&s, &s.Groups[0])
			if g := s.Glances()[0]; g.Standing != want {
				t.Errorf("%s, case %d: %s (%s)", want, i, g.Standing, g.Why)
			}
		}
	}
}
