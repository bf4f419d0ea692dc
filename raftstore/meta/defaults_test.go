package meta

import (
	"bytes"
	"os"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/replicate/rpc"
)

func defaultRule(r Rule) *SetDefaults { return &SetDefaults{Defaults{HasRule: true, Rule: r}} }

func TestOwnRuleOutlastsDefaults(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	month, day := Rule{Last: 1, Daily: 30}, Rule{Last: 1, Daily: 1}
	for i, step := range []struct {
		cmd  Command
		want Rule
	}{
		{&SetRule{g, month}, month}, // by an earlier release
		{&Upgrade{Level: LevelHistory}, month},
		{defaultRule(month), month},
		{defaultRule(day), month},
		{&FollowDefault{g}, day},
		{defaultRule(Rule{}), Rule{}},
		{defaultRule(month), month},
		{&SetDefaults{Defaults{HasStandby: true}}, month},
		{&SetRule{g, month}, month},
		{defaultRule(day), month},
	} {
		c.must(step.cmd)
		if c.s = restored(t, snapshotOf(t, c.s)); c.s.RuleOf(g) != step.want {
			t.Fatalf("step %d: the rule is %+v, want %+v", i, c.s.RuleOf(g), step.want)
		}
	}
}

func TestLocksOfARetiredMachineExpire(t *testing.T) {
	c, id := upgraded(t, Rule{Last: 1}), groupID(1)
	c.commit(1)
	c.must(&SetMinimumRetention{Days: 7})
	c.must(&SetLock{Group: id, Days: 14, Quota: 1})
	g, _ := c.s.Group(id)
	record, _ := proto.Marshal(&rpc.MachineRecord{Retirement: &rpc.Retirement{Since: 5, KeepDays: 14}})
	c.must(&ChangeMachine{Group: id, Term: g.Term, Record: string(record)})
	c.tick(2*week-time.Hour, 0)
	c.refused(&DeleteGroup{id, g.Term}, rpc.ErrInUse)
	c.tick(time.Hour, 0)

	if c.s.PointsOf(id).WithinMinimum(g.Number) {
		t.Error("the minimum retention keeps the last point for ever")
	}

	c.must(&DeleteGroup{id, g.Term})
}

// A retirement can be canceled, and promises to keep the recovery points until it ends. That
// includes the points of the journal.
func TestRetiredMachineKeepsItsJournal(t *testing.T) {
	c, id := upgraded(t, Rule{Last: 1}), groupID(1)
	g, _ := c.s.Group(id)
	record, _ := proto.Marshal(&rpc.MachineRecord{Retirement: &rpc.Retirement{Since: 5, KeepDays: 14}})
	for _, cmd := range []Command{
		&ChangeMachine{Group: id, Term: g.Term, Record: string(record)},
		&SetJournalDefaults{SetDefaults: *defaultRule(Rule{Last: 2}), Seconds: 3600},
	} {
		c.must(cmd)
		c.s = restored(t, snapshotOf(t, c.s))
		if got := c.s.JournalOf(id); got != DefaultJournal {
			t.Errorf("after %T, the journal has a length of %v, want %v", cmd, got, DefaultJournal)
		}
	}
}

// TestStoredDefaults reads a snapshot with defaults and a retired machine, and recovers a cluster
// from it.
func TestStoredDefaults(t *testing.T) {
	b, err := os.ReadFile("testdata/defaults.snapshot")
	if err != nil {
		t.Fatal(err)
	}

	s, g := restored(t, b), groupID(1)
	manifest, err := s.ExtractGroup(g)
	if err != nil || !bytes.Equal(snapshotOf(t, s), b) {
		t.Fatalf("the snapshot has changed (%v)", err)
	}

	want := Defaults{true, Rule{Last: 1, Daily: 7, Weekly: 4}, true, "/srv/standby", "p1"}
	for _, in := range []RecoveryInput{{Manifests: []*State{manifest}}, {Saved: []*State{s.GroupMetadata()}}} {
		in.Points = []SurvivingPoint{{g, 1, s.PointsOf(g).Head().Data}}
		if got, err := in.State(); err != nil || got.Defaults() != want || !got.Retired(g) {
			t.Errorf("the recovered cluster lacks the defaults or the retirement (%v)", err)
		}
	}
}
