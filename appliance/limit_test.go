package appliance

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// The bandwidth limit is shown, survives restarts, follows its schedule, and can be reset to the
// configured value.
func TestLimit(t *testing.T) {
	c := testConfig(t)
	c.Limit, c.LimitZone = "unlimited", "UTC"
	change := func(s *System, schedule, zone string) (*api.Limit, error) {
		g, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Limit: &api.LimitChange{Schedule: schedule, Zone: zone}})
		return g.Limit, err
	}

	s := start(t, api.RoleAll, c)
	for _, bad := range []string{"", "fast", "20Mbit mon"} {
		if _, err := change(s, bad, ""); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%q: %v", bad, err)
		}
	}

	const schedule = "08:00-18:00 mon-fri 20Mbit; else 50Mbit"
	if l, err := change(s, schedule, "Europe/Vienna"); err != nil || l.Schedule != schedule || l.Zone != "Europe/Vienna" || l.BitsPerSecond < 20e6 || l.Until.IsZero() {
		t.Errorf("%+v, %v", l, err)
	}

	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	if got, err := change(s, api.LimitDefault, ""); err != nil || got.Schedule != "unlimited" || got.BitsPerSecond != 0 || !got.Until.IsZero() {
		t.Errorf("%+v, %v", got, err)
	}
}

// limitedMain configures a limit of its own for group main. The gateway's limit would not apply to
// the node in the same process.
func limitedMain(schedule string) []config.Group {
	return []config.Group{{Name: api.DefaultGroup, Limit: schedule}}
}

// The gateway's limit overrides the configured one, also after a restart. Groups follow it unless
// they have their own.
func TestGatewayLimit(t *testing.T) {
	c, ctx, ok := withGroups(testConfig(t)), t.Context(), ending(t, nil)
	c.Limit = "9Mbit"
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	check := func(gateway string) {
		t.Helper()
		all, mail, shop := s.overview.Status().Limit(), shownGroup(s, "mail").Limit, shownGroup(s, "shop").Limit
		if all.InForce != gateway || mail.InForce != gateway || !mail.Shared || shop.InForce != "3Mbit" || shop.Shared {
			t.Errorf("the gateway has %+v, mail %+v and shop %+v; want %s, and 3Mbit for shop", all, mail, shop, gateway)
		}
	}

	ok(s.groupControl.ChangeGroup(ctx, "shop", api.GroupChange{Limit: &api.LimitChange{Schedule: "3Mbit"}}))
	ok(s.gateway.SetLimit(ctx, api.LimitChange{Schedule: "512kbit"}))
	for _, bad := range []string{"", "fast", "9Mbit; mon 1Mbit"} {
		ending(t, api.ErrInvalid)(s.gateway.SetLimit(ctx, api.LimitChange{Schedule: bad}))
	}
	check("512kbit")

	stop(t, s)
	s = start(t, api.RoleAll, c)
	check("512kbit")

	ok(s.gateway.SetLimit(ctx, api.LimitChange{Schedule: api.LimitDefault}))
	check("9Mbit")
}

// The lag alert uses the group's RPO as its limit, immediately and after restarts.
func TestObjective(t *testing.T) {
	c := testConfig(t)

	limitOfLag := func(s *System) float64 {
		for _, r := range s.alerting.Alerts().Rules {
			if r.Name == "lag" {
				return r.Limit
			}
		}
		return -1
	}

	for round, want := range []float64{300, 20, 40} {
		s := start(t, api.RoleAll, c)
		if got := limitOfLag(s); got != want {
			t.Errorf("start %d: the alert fires at %g s, want %g", round, got, want)
		}

		next := float64(20 * (round + 1))
		g, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Objective: &next})
		if err != nil || g.ObjectiveSeconds != next || limitOfLag(s) != next {
			t.Errorf("%+v, %v, the alert fires at %g s", g.ObjectiveSeconds, err, limitOfLag(s))
		}

		wrong := -1.0
		if _, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Objective: &wrong}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("an objective of -1 s: %v", err)
		}

		stop(t, s)
	}
}
