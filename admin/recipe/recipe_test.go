package recipe

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// The tests of package hostconfig compose the real steps.

func TestProtocol(t *testing.T) {
	hosts := []api.AccessEntry{{Name: "10.1.0.5"}}
	users := []api.AccessUser{{Name: "web"}}
	for name, c := range map[string]struct {
		rules    api.Access
		sessions []api.Session
		want     string
	}{
		"no rules":          {want: "iscsi"},
		"only addresses":    {rules: api.Access{Hosts: hosts}, want: "nbd"},
		"only certificates": {rules: api.Access{TLS: hosts}, want: "nbd"},
		"a secret too":      {rules: api.Access{Hosts: hosts, Users: users}, want: "iscsi"},
		"a session":         {api.Access{Hosts: hosts}, []api.Session{{Volume: "web", Door: "iscsi"}}, "iscsi"},
		"another's session": {sessions: []api.Session{{Volume: "db", Door: "nbd"}}, want: "iscsi"},
	} {
		if got := Protocol("web", c.rules, c.sessions); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestUsualKindsComeFirst(t *testing.T) {
	steps := []api.AttachRecipe{
		{ID: "windows", Lines: []string{"w"}},
		{ID: "linux-nbd", Lines: []string{"n"}},
		{ID: "linux-iscsi", Lines: []string{"i"}},
	}
	withTLS := []api.AttachRecipe{{ID: "linux-nbd"}, {ID: "qemu", Lines: []string{"q"}}}
	volumes := []Volume{{"web", "iscsi", steps}, {"db", "nbd", steps}, {"vm", "nbd", withTLS}}

	var got []string
	for _, r := range All(Attach, volumes) {
		got = append(got, fmt.Sprint(r.Kind, r.Volumes, r.Usual))
	}

	want := []string{
		"linux-iscsi[web] true", "linux-nbd[db] true", "qemu[vm] true",
		"linux-iscsi[db] false", "linux-nbd[web vm] false", "windows[web db] false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the recipes are %q, want %q", got, want)
	}
}

// A daemon of another release may prepare the host with other commands.
func TestUnknownStepsStayComplete(t *testing.T) {
	lines := []string{"mkdir -p /etc/systemd/system", "prepare differently", "log in"}
	volume := Volume{Name: "web", Steps: []api.AttachRecipe{{ID: "linux-iscsi", Lines: lines}}}
	if r := Usual(Attach, []Volume{volume})[0]; len(r.Blocks) != 1 || !slices.Equal(r.Blocks[0].Lines, lines) {
		t.Errorf("the blocks are %+v", r.Blocks)
	}
}
