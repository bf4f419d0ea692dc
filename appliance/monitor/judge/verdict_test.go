package judge

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestMachine(t *testing.T) {
	type changes = []func(*Facts)

	var (
		suspect   = func(f *Facts) { f.Suspect = []api.SuspectPoints{{Found: time.Unix(100, 0)}} }
		expired   = func(f *Facts) { f.Group.Kept = &api.Kept{Oldest: time.Unix(100, 0)} }
		failing   = func(f *Facts) { f.Group.Protection.State = api.ProtectionFailing }
		offline   = func(f *Facts) { f.Group.Protection.State = api.ProtectionOffline }
		stopped   = func(f *Facts) { f.Group.Protection.State = api.ProtectionStopped }
		late      = func(f *Facts) { f.Group.LagSeconds = 61 }
		diskless  = func(f *Facts) { f.Standby = api.StandbyRequired }
		firstCopy = func(f *Facts) { f.Volumes[0].Partial = true }
		closed    = func(f *Facts) { f.Unknown = "it is being opened" }
		twice     = func(f *Facts) { f.Cluster.Machine.SetSighting("gw2", rpc.SightingRunning, nil) }
		away      = func(f *Facts) { f.Cluster.Machine.Live = &rpc.MachinePlace{Node: "p1", Term: 2} }
		fenced    = func(f *Facts) { f.Group.Elsewhere = &api.Elsewhere{FailedOver: true} }
		restoring = func(f *Facts) {
			f.Operation = Operation{Name: api.OperationRestore, Action: api.Step("repeat it", "weir restore web")}
		}
		interrupted = func(f *Facts) { f.Operation.Interrupted = true }
		returning   = func(f *Facts) {
			f.Operation = Operation{Name: api.OperationFailback, Next: "weir failback web --status"}
		}
		uncopied = func(f *Facts) {
			f.Group.Protection.Warnings, f.Group.Protection.Uncopied = []string{"vdb", "other"}, []string{"vdb"}
		}
		badDrill = func(f *Facts) {
			f.Plans = []api.PlanSummary{{Name: "shop", Groups: []api.PlanGroup{{ID: "1", LastDrill: api.ResultFailed}}}}
		}
	)

	const details = "weir protect show web"
	for name, c := range map[string]struct {
		changes
		state, problems, next string
		ready                 bool
	}{
		"healthy":                {nil, "protected at gateway gw", "[]", "", true},
		"suspect":                {changes{suspect}, "protected at gateway gw", "[notice:machine]", "", true},
		"suspect points expired": {changes{suspect, expired}, "protected at gateway gw", "[]", "", true},
		"suspect and failing":    {changes{suspect, failing}, "at-risk at gateway gw", "[risk:machine notice:machine]", details, true},
		"offline":                {changes{offline}, "at-risk at gateway gw", "[warning:machine]", details, true},
		"three problems":         {changes{failing, diskless, late}, "overdue at gateway gw", "[risk:lag risk:standby_missing risk:machine]", details, false},
		"stopped":                {changes{stopped}, "unprotected at gateway gw", "[risk:unprotected]", "weir protect vm web --reuse", false},
		"first copy":             {changes{firstCopy}, "at-risk at gateway gw", "[risk:unprotected]", details, true},
		"uncopied disk":          {changes{uncopied}, "at-risk at gateway gw", "[risk:machine warning:machine]", details, true},
		"not open":               {changes{closed}, "unknown at gateway gw", "[]", "", true},
		"failed drill":           {changes{badDrill}, "at-risk at gateway gw", "[warning:drill_failed]", "weir recovery report shop", true},
		"restoring":              {changes{restoring}, "at-risk at gateway gw in restore", "[]", "", true},
		"interrupted restore":    {changes{restoring, interrupted, late}, "at-risk at gateway gw in restore", "[risk:machine risk:lag]", "weir restore web", false},
		"failed over":            {changes{away, fenced, late, suspect}, "failed-over at node p1", "[risk:unprotected notice:machine]", "weir failback web", true},
		"protected while away":   {changes{away}, "failed-over at node p1", "[]", "weir failback web", true},
		"returning":              {changes{away, returning}, "failed-over at node p1 in failback", "[]", "weir failback web --status", true},
		"two copies":             {changes{away, returning, twice}, "two-copies at node p1 in failback", "[risk:two_copies]", "", false},
	} {
		f := Facts{
			LagLimit: time.Minute,
			Volumes:  []Volume{{Name: "web-a"}},
			Group: api.Group{
				Name:        "web",
				ID:          "1",
				Replication: "on",
				Protection:  &api.Protection{State: api.ProtectionActive},
			},
			Cluster: &rpc.GroupStatus{
				HeadTime: 1,
				Machine: &rpc.MachineRecord{
					Name: "web",
					Kind: api.SourceVM,
					Home: &rpc.MachineHome{Gateway: "gw"},
				},
			},
		}

		for _, change := range c.changes {
			change(&f)
		}

		v := Machine(f)
		state := fmt.Sprint(v.State, " at ", v.Live.Where())
		if v.Operation != "" {
			state += " in " + v.Operation
		}

		var problems []string
		for _, p := range v.Recovery.Problems {
			problems = append(problems, p.Severity+":"+p.Rule)
		}

		if state != c.state || fmt.Sprint(problems) != c.problems || v.Next != c.next || (v.Unready == "") != c.ready {
			t.Errorf("%s: %s, %v, next %q, unready %q; want %s, %s, next %q, ready %v", name, state, problems, v.Next, v.Unready, c.state, c.problems, c.next, c.ready)
		}
	}
}
