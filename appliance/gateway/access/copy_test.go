package access

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

func TestCopiesAtANode(t *testing.T) {
	dir, group, gateway, volume := t.TempDir(), ident.NewUUID(), ident.NewUUID(), ident.NewUUID()
	key := Key(group, volume)

	node := func() *Table { // reopened for each step: everything must survive a restart
		table, err := OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
		if err != nil {
			t.Fatal(err)
		}
		return table
	}

	only := func(host string, revision uint64) Rules {
		return Rules{Hosts: []Entry{{Name: host}}, Revision: revision}
	}

	send := func(what string, group, gateway ident.UUID, r Rules, wantErr error, want string) {
		t.Helper()
		_, _, err := node().copyRules(group, gateway, []Volume{{ID: volume, Name: "v", Rules: r}})
		if got := node().Rules(key); !errors.Is(err, wantErr) || len(got.Hosts) != 1 || got.Hosts[0].Name != want || got.Sharing {
			t.Fatalf("%s: %+v, %v; want %s", what, got, err, want)
		}
	}

	if r := node().Rules(key); !r.Empty() || !r.Sharing {
		t.Errorf("before any: %+v", r)
	}

	send("the first", group, gateway, only("192.0.2.1", 1), nil, "192.0.2.1")
	send("another group's with the same ID", ident.NewUUID(), gateway, Rules{Revision: 9}, nil, "192.0.2.1")
	send("a standby gateway without rules", group, ident.NewUUID(), Rules{}, nil, "192.0.2.1")
	send("wrong ones", group, gateway, only("nobody", 2), ErrRule, "192.0.2.1")

	if _, err := node().Set(t.Context(), key, "v", only("192.0.2.2", 0)); err != nil {
		t.Fatal(err)
	}

	send("the same again, behind a change at the node", group, gateway, only("192.0.2.1", 1), nil, "192.0.2.2")
	send("a change at the gateway", group, gateway, only("192.0.2.3", 2), nil, "192.0.2.3")
	send("a change at its successor", group, ident.NewUUID(), only("192.0.2.4", 2), nil, "192.0.2.4")

	many := make([]Volume, copiesMax)
	for i := range many {
		many[i].ID = ident.NewUUID()
	}

	if _, _, err := node().copyRules(group, gateway, many); !errors.Is(err, ErrRule) {
		t.Errorf("too many: %v", err)
	}
}

// Each new machine writes only its own volumes. Rules that are set later are in the rules file, and
// take precedence.
func TestNewMachinesDoNotRewriteTheRules(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, machines := range []int{2, 16} {
		dir := t.TempDir()
		table, err := OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
		must(err)

		var group ident.UUID
		send := func(volume byte, r Rules) {
			_, _, err := table.copyRules(group, ident.UUID{1}, []Volume{{
				ID:    ident.UUID{volume},
				Name:  "v",
				Rules: r,
			}})
			must(err)
		}

		written := 0
		table.AfterStore = func() { written++ }
		for range machines {
			group = ident.NewUUID()
			send(1, Rules{})
			send(1, Rules{})
		}

		last, err := load(table.defaultsOf(group), durable.Files{}, table.key, nil)
		must(err)
		if written != machines || len(last) != 1 || !Missing(dir) {
			t.Errorf("%d machines have caused %d writes, the last one of %d volumes", machines, written, len(last))
		}

		send(2, Rules{})
		send(2, Rules{ReadOnly: true, Revision: 1})
		table, err = OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
		must(err)
		old, err := load(rulesIn(dir), durable.Files{}, table.key, nil)
		must(err)

		unset, set := Key(group, ident.UUID{1}), Key(group, ident.UUID{2})
		if len(table.Volumes()) != machines+1 || table.Rules(unset).Sharing || !table.Rules(set).ReadOnly || len(old) != 1 || !old[set].rules.ReadOnly {
			t.Errorf("after a restart: %+v; in the rules file: %+v", table.Volumes(), old)
		}
	}
}
