package access

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func chapVolume(revision uint64, secret Secret) Volume {
	return Volume{
		ID:    web,
		Name:  "web",
		Rules: Rules{Revision: revision, Users: []User{{Name: "alice", Secret: secret}}},
	}
}

func TestGroupSettingsAtNode(t *testing.T) {
	dir := t.TempDir()
	group, gateway := ident.UUID{7}, ident.UUID{8}

	reopen := func() *Table {
		table, err := OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
		if err != nil {
			t.Fatal(err)
		}
		return table
	}

	check := func(step, want string) {
		t.Helper()
		stored, err := reopen().LoadGroup(group, []ident.UUID{web})
		if err != nil || len(stored.Volumes) != 1 || stored.Volumes[0].Users[0].Secret != want {
			t.Fatalf("%s: got %v, %v, want the secret %q", step, stored, err, want)
		}
	}

	if _, _, err := reopen().copyRules(group, gateway, []Volume{chapVolume(1, "before the upgrade")}); err != nil {
		t.Fatal(err)
	}

	check("only the rules of clones", "before the upgrade")

	for _, c := range []struct {
		step           string
		term, sequence uint64
		volume         Volume
		want           string
	}{
		{"stored", 2, 5, chapVolume(3, "the first secret"), "the first secret"},
		{"overtaken", 2, 4, chapVolume(2, "a delayed secret"), "the first secret"},
		{"an older gateway without rules", 0, 0, Volume{ID: web, Name: "web"}, "the first secret"},
		{"an older gateway with rules", 0, 0, chapVolume(1, "the second secret"), "the second secret"},
		{"next term", 3, 1, chapVolume(2, "the third secret"), "the third secret"},
	} {
		r := &rpc.SetAccessRequest{
			Gateway:  gateway[:],
			Term:     c.term,
			Sequence: c.sequence,
			Volumes:  []*rpc.VolumeAccess{c.volume.ToWire()},
		}
		if err := reopen().StoreGroup(group, r); err != nil {
			t.Fatal(err)
		}
		check(c.step, c.want)
	}

	table := reopen()
	if _, err := table.Set(t.Context(), Key(group, web), "web", Rules{}); err != nil {
		t.Fatal(err)
	}

	check("an operator has opened the clones", "the third secret")

	b, err := os.ReadFile(table.groupFile(group))
	if err != nil || bytes.Contains(b, []byte("secret")) {
		t.Fatalf("the file is not encrypted: %v", err)
	}
	if err := os.WriteFile(table.groupFile(group), b[1:], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := table.LoadGroup(group, nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("a damaged file: %v", err)
	}
}

// A secret that was changed at home during the outage stays, unless the standby site has changed
// the rules too.
func TestAdoptKeepsLaterChanges(t *testing.T) {
	group, home, standby := ident.UUID{7}, ident.UUID{8}, ident.UUID{9}
	for author, want := range map[ident.UUID]Secret{home: "changed at home", standby: "from the cluster"} {
		table := open(t, t.TempDir(), noWait)
		if _, err := table.Set(t.Context(), web, "web", chapVolume(0, "changed at home").Rules); err != nil {
			t.Fatal(err)
		}
		v := chapVolume(1, "from the cluster")
		v.Author = author
		if err := table.Adopt(t.Context(), group, home, []Volume{v}); err != nil || table.Rules(web).Users[0].Secret != want {
			t.Errorf("want the secret %q: %v", string(want), err)
		}
	}
}

// The rules of a gateway that no longer writes to a group replace neither newer rules, nor a file
// that may have newer ones. The gateway that does write to the group repairs that file.
func TestOutdatedRulesAreNotStored(t *testing.T) {
	group, gateway := ident.UUID{7}, ident.UUID{8}
	table, err := OpenCopy(durable.Files{}, t.TempDir(), func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}

	send := func(r *rpc.SetAccessRequest, v Volume) error {
		r.Volumes = []*rpc.VolumeAccess{v.ToWire()}
		_, err := table.StoreAndCopy(t.Context(), group, gateway, r, []Volume{v})
		return err
	}
	sendCurrent := func() error {
		return send(&rpc.SetAccessRequest{Term: 3, Sequence: 1}, chapVolume(2, "the current secret"))
	}
	sendOutdated := func() error {
		return send(&rpc.SetAccessRequest{LastTerm: new(uint64(1))}, chapVolume(1, "the outdated secret"))
	}
	expectCurrent := func() {
		t.Helper()
		stored, err := table.LoadGroup(group, nil)
		if err != nil || stored.Volumes[0].Users[0].Secret != "the current secret" {
			t.Errorf("stored: %v, %v", stored, err)
		}
		if table.Rules(Key(group, web)).Users[0].Secret != "the current secret" {
			t.Error("the clones have the outdated secret")
		}
	}

	for _, step := range []func() error{sendCurrent, sendOutdated} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	expectCurrent()

	if err := os.WriteFile(table.groupFile(group), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := sendOutdated(); !errors.Is(err, ErrDamaged) {
		t.Errorf("outdated rules for a damaged file: %v", err)
	}
	if err := sendCurrent(); err != nil {
		t.Fatal(err)
	}
	expectCurrent()
}
