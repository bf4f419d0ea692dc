package access

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

func mustRecordReach(t *testing.T, table *Table, volume ident.UUID, reach Reach) {
	t.Helper()
	if err := table.RecordReach(map[ident.UUID]string{volume: "web"}, reach); err != nil {
		t.Fatal(err)
	}
}

func admits(table *Table, volume ident.UUID, c Client) bool {
	_, err := table.Check(volume, "web", c)
	return err == nil
}

// The recorded rule admits whom the listeners let in, survives a restart and the way to a node, and is
// not changed by a second conversion.
func TestRecordReach(t *testing.T) {
	for reach, want := range map[Reach][2]bool{ReachSockets: {}, ReachLoopback: {true, false}, ReachNetwork: {true, true}} {
		dir := t.TempDir()
		if _, err := open(t, dir, noWait).Set(t.Context(), web, "web", Rules{Sharing: true}); err != nil {
			t.Fatal(err)
		}
		mustRecordReach(t, open(t, dir, noWait), web, reach)

		table := open(t, dir, noWait)
		rules := table.Rules(web)
		got := [2]bool{admits(table, web, stranger(nbdAt("127.0.0.1"))), admits(table, web, stranger(nbdAt("2001:db8::1")))}
		if got != want || !rules.Sharing || rules.Unconfirmed != want[0] {
			t.Errorf("reach %d: another user and computer are admitted: %v, want %v; rules %+v", reach, got, want, rules)
		}

		mustRecordReach(t, table, web, reach)
		exported, _ := table.Export(web, "web")
		if sent, err := FromWire(exported.ToWire()); err != nil || !reflect.DeepEqual(sent.Rules, rules) {
			t.Errorf("reach %d: a node gets %+v, want %+v: %v", reach, sent.Rules, rules, err)
		}
	}
}

func TestRecordReachWidensNothing(t *testing.T) {
	table := open(t, t.TempDir(), noWait)
	if _, err := table.Set(t.Context(), web, "web", Rules{Users: []User{{Name: "web", Secret: longSecret}}}); err != nil {
		t.Fatal(err)
	}
	mustRecordReach(t, table, web, ReachNetwork)
	if admits(table, web, stranger(nbdAt("127.0.0.1"))) {
		t.Error("a secret of an earlier release no longer closes NBD")
	}

	lost := ident.NewUUID()
	table.CloseUntilSet(lost)
	mustRecordReach(t, table, lost, ReachNetwork)
	if admits(table, lost, stranger(nbdAt("10.0.0.1"))) {
		t.Error("a volume whose rules are lost is open")
	}
}

func TestRecordReachWithoutADisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "access")
	table := open(t, dir, noWait)
	if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	err := table.RecordReach(map[ident.UUID]string{web: "web"}, ReachNetwork)
	if err == nil || !admits(table, web, stranger(nbdAt("10.0.0.1"))) {
		t.Errorf("want an error, and the host admitted: %v, %+v", err, table.Rules(web))
	}
}

// The hosts of a clone keep their access until an operator sets rules.
func TestReachOfAClone(t *testing.T) {
	table, err := OpenCopy(durable.Files{}, t.TempDir(), func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}

	group, gateway := ident.NewUUID(), ident.NewUUID()
	key, loopback := Key(group, web), []Entry{{Name: "127.0.0.1"}}
	mustRecordReach(t, table, key, ReachNetwork)

	for _, step := range []struct {
		rules Rules
		open  bool
	}{
		{Rules{}, true},
		{Rules{Revision: 1, Sharing: true}, true},
		{Rules{Revision: 2, Hosts: loopback, Unconfirmed: true}, true},
		{Rules{Revision: 3, Hosts: loopback}, false},
	} {
		_, _, err := table.copyRules(group, gateway, []Volume{{ID: web, Name: "web", Rules: step.rules}})
		if open := admits(table, key, stranger(nbdAt("10.0.0.1"))); err != nil || open != step.open {
			t.Errorf("after %+v: open = %v, %v", step.rules, open, err)
		}
	}
}

// A gateway that was restored from a backup without rules gets its later rules back.
func TestRealRulesReplaceTheReach(t *testing.T) {
	table, self := open(t, t.TempDir(), noWait), ident.NewUUID()
	mustRecordReach(t, table, web, ReachNetwork)

	own := Volume{ID: web, Name: "web", Author: self, Rules: Rules{Revision: 1, Hosts: []Entry{{Name: "10.0.0.2"}}}}
	if err := table.Adopt(t.Context(), ident.NewUUID(), self, []Volume{own}); err != nil || admits(table, web, stranger(nbdAt("10.0.0.1"))) {
		t.Errorf("the rules are %+v: %v", table.Rules(web), err)
	}
}

func TestSeenHosts(t *testing.T) {
	table := open(t, t.TempDir(), noWait)
	mustRecordReach(t, table, web, ReachNetwork)
	expect := func(trusted bool, seen ...string) {
		t.Helper()
		if got := table.UnconfirmedVolumes()[web]; !reflect.DeepEqual(got, Unconfirmed{true, seen, trusted}) {
			t.Errorf("%+v, want %v, trusted = %v", got, seen, trusted)
		}
	}

	mustSit(t, table, atSocket(7)).Detach()
	expect(true, Unix)

	if _, err := sit(t, table, "web@7", stranger(nbdAt("10.0.0.1")), true); err != nil {
		t.Fatal(err)
	}
	expect(false, "10.0.0.1", Unix)
}
