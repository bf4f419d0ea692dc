package monitor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMachineRule(t *testing.T) {
	for _, c := range []struct {
		machine api.Protection
		want    string
	}{
		{api.Protection{State: api.ProtectionActive}, ""},
		{api.Protection{State: api.ProtectionComparing, Reason: "a reboot"}, ""},
		{api.Protection{State: api.ProtectionStopped, Reason: "stopped"}, ""},
		{api.Protection{State: api.ProtectionActive, Warnings: []string{"a disk was removed"}}, "machine web: a disk was removed"},
		{api.Protection{
			State:    api.ProtectionOffline,
			Reason:   "unreachable",
			Warnings: []string{"old"},
		}, "machine web: unreachable; old"},
	} {
		c.machine.Machine = "web"
		got := ""
		g := judge.Group(judge.Facts{Group: api.Group{Name: "web", Protection: &c.machine}})
		for _, o := range alerts.Evaluate(&alerts.Facts{Status: api.Status{Groups: []api.Group{g}}}) {
			if o.Rule == api.RuleMachine && o.Value > 0 {
				got = o.Text
			}
		}
		if got != c.want {
			t.Errorf("%+v: the alert is %q, want %q", c.machine, got, c.want)
		}
	}
}

// randomVM returns the facts of a VM at its gateway or at a node, with any combination of faults.
func randomVM(rng *rand.Rand) judge.Facts {
	record := &rpc.MachineRecord{Name: "web", Kind: api.SourceVM, Protector: "gw"}
	p := &api.Protection{Machine: "web", State: api.ProtectionActive, Reason: "a cause", Point: &api.Point{}}

	f := judge.Facts{
		Cluster:  &rpc.GroupStatus{HeadTime: 1, Machine: record},
		LagLimit: time.Minute,
		Volumes:  []judge.Volume{{Name: "web-a"}},
		Group:    api.Group{Name: "web", Replication: "on", Volumes: []string{"web-a"}, RoundSeconds: 30},
	}

	g := &f.Group
	faults := []func(){
		func() { g.LagSeconds, p.Overdue = 90, true },
		func() { g.Quota = &api.Quota{Bytes: 1, Held: 1, Full: true} },
		func() { f.Standby = api.StandbyRequired },
		func() { f.Volumes[0].Partial = true },
		func() { f.Suspect = []api.SuspectPoints{{Found: time.Unix(9, 0)}} },
		func() { record.SetSighting("other", rpc.SightingRunning, nil) },
		func() { record.Protector, p.State = "", api.ProtectionStopped },
		func() { record.Live, g.Elsewhere = &rpc.MachinePlace{Term: 2}, &api.Elsewhere{FailedOver: true} },
	}

	if rng.IntN(2) == 0 {
		g.Gateway = &api.GatewayContact{Name: "gw", State: api.GatewayHeard}
		faults = append(faults, func() { g.Gateway.State, g.LagUnknown = api.GatewaySilent, true })
	} else {
		g.Protection = p

		faults = append(faults,
			func() { p.State = api.ProtectionFailing },
			func() { p.State = api.ProtectionOffline },
			func() { p.Warnings = []string{"a disk was removed"} },
			func() { g.CutOff, f.DisksUnknown = true, true },
			func() {
				f.Operation = judge.Operation{
					Name:        api.OperationRestore,
					Text:        "half restored",
					Action:      "repeat it",
					Interrupted: true,
				}
			})
	}

	for _, fault := range faults {
		if rng.IntN(6) == 0 {
			fault()
		}
	}

	return f
}

func TestViewsOfAMachineAgree(t *testing.T) {
	rng := testenv.Rand(t)
	for range 5000 {
		f := randomVM(rng)
		v, st := judge.Machine(f), api.Status{Groups: []api.Group{judge.Group(f)}}
		st.Health = recoveryHealth(&st)

		require := func(holds bool, property string) {
			if !holds {
				t.Fatalf("want that %s:\nverdict %+v\nhealth %+v\nalerts %+v", property, v, st.Health, st.Alerts)
			}
		}

		ok, protected, standing := st.Health.State == api.HealthOK, v.State == api.MachineProtected, st.Glances()[0].Standing
		require(!protected || ok && v.Unready == "" && standing == api.InStep, "a protected machine is ok, ready and in sync")
		require(protected || len(v.Recovery.Problems) > 0 && standing != api.InStep, "any other machine has a problem, and is not in sync")
		require(ok != slices.ContainsFunc(v.Recovery.Problems, func(p api.RecoveryProblem) bool { return p.Severity == api.SeverityRisk }), "risks degrade the health")
		require(!ok || v.Unready == "" && !f.Operation.Interrupted, "an unready or half-restored machine is not ok")
		require(strings.Contains(fmt.Sprint(v.Recovery.Problems), "suspect") == (f.Suspect != nil), "no problem hides suspect points")

		seen := alerts.Evaluate(&alerts.Facts{Status: st})
		for _, p := range v.Recovery.Problems {
			require(rules.Named(p.Rule).Runbook != "" && p.Text != "" && p.Action != "", "a problem has a rule, a text and an action")
			raised := slices.ContainsFunc(seen, func(o alerts.Observation) bool {
				return o.Rule == p.Rule && o.Value > 0 && strings.Contains(o.Text, strings.TrimPrefix(p.Text, "machine web: "))
			})
			require(!rules.Named(p.Rule).Judged || raised == (p.Severity != api.SeverityNotice), "risks and warnings raise their alerts")
		}

		// The alerts of an earlier state are still firing, as they are just after a failback.
		for _, rule := range []string{api.RuleReadOnly, api.RuleUnprotected, api.RuleTwoCopies, api.RuleMachine} {
			st.Alerts = append(st.Alerts, api.Alert{
				Rule:    rule,
				Level:   "error",
				Subject: f.Group.FullName(),
				Group:   "web",
				Text:    "it was failed over",
			})
		}

		alerts.MarkClearing(&st, alerts.Facts{})
		quiet := !slices.ContainsFunc(v.Recovery.Problems, func(p api.RecoveryProblem) bool { return p.Severity != api.SeverityNotice })
		require(quiet == (len(api.Notices(st.Health, st.Alerts)) == 0), "there is a banner exactly if there is a risk or a warning")
		require(!quiet || st.Glances()[0].Standing == api.InStep, "past alerts do not change the standing")
	}
}
