package planservice

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

func testRun(id, kind, state, result string, pointTime int64) *runRecord {
	return &runRecord{Run: api.Run{
		RunSummary: api.RunSummary{ID: id, Plan: "shop", Kind: kind, Node: "p1", State: state, Result: result},
		Machines:   []api.RunMachine{{GroupID: "g", Point: api.Point{Time: time.Unix(pointTime, 0)}}},
	}}
}

// commitChanges applies changes as the cluster does.
func commitChanges(s *meta.State, changes []*rpc.DocumentChange) error {
	cmd := &meta.ChangePlans{}
	for _, c := range changes {
		cmd.Changes = append(cmd.Changes, meta.DocumentChange{
			Key:    c.GetKey(),
			Before: [sha256.Size]byte(c.GetBefore()),
			Data:   string(c.GetData()),
		})
	}
	return s.Apply(1, meta.Encode(cmd)).Err
}

// startChanges returns the changes that start r in the plan shop, as a node that has s sees it.
func startChanges(t *testing.T, s *meta.State, r *runRecord) []*rpc.DocumentChange {
	t.Helper()
	p, err := decodePlan(s.Plans, "shop")
	if err != nil {
		t.Fatal(err)
	}
	if p == nil {
		p = &plan{planRecord: planRecord{Plan: api.RecoveryPlan{Name: "shop"}}}
	}

	p.start(r)
	changes, err := changesOf(s.Plans, "shop", p)
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func TestOnlyOneOfTwoNodesStartsARun(t *testing.T) {
	s := meta.New()
	first := startChanges(t, s, testRun("a", api.RunFailover, api.RunRunning, "", 0))
	second := startChanges(t, s, testRun("b", api.RunFailover, api.RunRunning, "", 0))
	if won, lost := commitChanges(s, first), commitChanges(s, second); won != nil || lost == nil || !slices.Equal(s.Plans.Keys("run/"), []string{"run/shop/a"}) {
		t.Errorf("%v, %v; the runs are %q", won, lost, s.Plans.Keys("run/"))
	}
}

func TestOldReportsAreDroppedUnlessNeeded(t *testing.T) {
	s := meta.New()
	recovery := testRun("failover", api.RunFailover, api.RunDone, api.ResultPassed, 0)
	recovery.Terms = map[string]uint64{"g": 2}

	runs := []*runRecord{recovery, testRun("stuck", api.RunDrill, api.RunCleaning, api.ResultFailed, 1), testRun("older", api.RunDrill, api.RunDone, api.ResultPassed, 10),
		testRun("newest", api.RunDrill, api.RunDone, api.ResultPassed, 30), testRun("earlier", api.RunDrill, api.RunDone, api.ResultPassed, 20),
		testRun("last", api.RunDrill, api.RunDone, api.ResultFailed, 40)}

	for i := range reportsMax + 3 {
		runs = append(runs, testRun(fmt.Sprint(i), api.RunDrill, api.RunDone, api.ResultCancelled, 50))
	}

	for _, r := range runs {
		if err := commitChanges(s, startChanges(t, s, r)); err != nil {
			t.Fatal(err)
		}
	}

	p, err := decodePlan(s.Plans, "shop")
	if err != nil {
		t.Fatal(err)
	}

	var old []string
	for _, r := range p.runs[reportsMax:] {
		old = append(old, r.ID)
	}

	if want := []string{"last", "newest", "stuck", "failover"}; !slices.Equal(old, want) || p.lastPassed().ID != "newest" || p.lastDrill().ID != "last" {
		t.Errorf("beyond the limit, %q are kept; want %q", old, want)
	}
}

func TestStoppedRunOfAnotherNodeBlocksNothing(t *testing.T) {
	r := testRun("a", api.RunDrill, api.RunRunning, "", 0)
	p := &plan{runs: []*runRecord{r}}
	if p.active("p2") != r {
		t.Error("a running drill does not block another node")
	}
	if p.requestStop(r, stop{api.ResultCancelled, "why"}, time.Now()); p.active("p2") != nil || p.active("p1") != r {
		t.Error("a stopped drill must block only its own node, which has to clean it up")
	}
}

func TestReopenKeepsAStartedMachineOnItsHypervisor(t *testing.T) {
	r := testRun("a", api.RunFailover, api.RunDone, api.ResultFailed, 0)
	p := &plan{planRecord: planRecord{GroupIDs: map[string]string{}}}
	r.Machines = nil

	for _, m := range []api.RunMachine{{
		GroupID: "passed",
		Result:  api.ResultPassed,
		Domain:  "a",
	}, {
		GroupID: "booted",
		Result:  api.ResultFailed,
		Domain:  "b",
	},
		{GroupID: "refused", Result: api.ResultFailed}} {
		m.Group, m.Hypervisor, m.Phase, p.GroupIDs[m.GroupID] = m.GroupID, "old", api.MachineDone, m.GroupID
		r.Machines, p.Plan.Machines = append(r.Machines, m), append(p.Plan.Machines, api.PlanMachine{
			Group:      m.Group,
			Hypervisor: "new",
			CPUs:       2,
		})
	}

	if r.reopenOnly(p, p.memberIDs()); r.State != api.RunRunning || r.Result != "" {
		t.Fatalf("%+v", r.RunSummary)
	}

	for i, want := range []string{"done old 0", "pending old 2", "pending new 2"} {
		if m := r.Machines[i]; fmt.Sprint(m.Phase, " ", m.Hypervisor, " ", m.CPUs) != want {
			t.Errorf("%+v; want %s", m, want)
		}
	}
}
