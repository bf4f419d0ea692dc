package frontend

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

func TestChangedRules(t *testing.T) {
	hosts, users := []access.Entry{{Name: "0.0.0.0/0"}}, []access.User{{Name: "alice"}}
	recorded := access.Rules{Hosts: hosts, Unconfirmed: true}
	addUser := func(a *api.Access) { a.Users = []api.AccessUser{{Name: "alice"}} }
	addHost := func(a *api.Access) { a.Hosts = []api.AccessEntry{{Name: "0.0.0.0/0"}} }
	share := func(a *api.Access) { a.Sharing = true }

	for name, c := range map[string]struct {
		old                  access.Rules
		change               func(*api.Access)
		overNBD, unconfirmed bool
	}{
		"a host beside a secret":           {access.Rules{Users: users}, addHost, false, false},
		"a secret beside a host":           {access.Rules{Hosts: hosts}, addUser, false, false},
		"NBD was open beside a secret":     {access.Rules{Hosts: hosts, Users: users}, share, true, false},
		"sharing confirms nothing":         {recorded, share, true, true},
		"confirmed":                        {recorded, func(a *api.Access) { a.Unconfirmed = false }, true, false},
		"a secret replaces the reach":      {recorded, addUser, false, false},
		"an initiator replaces the reach":  {recorded, func(a *api.Access) { a.Initiators = []api.AccessEntry{{Name: "iqn.2026-11.test:a"}} }, false, false},
		"a request cannot claim the reach": {access.Rules{Hosts: hosts}, func(a *api.Access) { a.Unconfirmed = true }, true, false},
	} {
		request := describeAccess(c.old)
		c.change(&request)
		if r := changedRules(c.old, request); r.Allows(access.NBD) != c.overNBD || r.Unconfirmed != c.unconfirmed {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// For each combination of rules, the API shows what the table enforces.
func TestEffectiveAccess(t *testing.T) {
	table, err := access.Open(durable.Files{}, t.TempDir(), func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}

	const name = "iqn.2026-11.test:a"
	volume := ident.UUID{1}
	at := api.Addresses{NBD: ":1", NBDListeners: ":1", ISCSI: ":2", ISCSIListeners: ":2"}
	for bits := range 32 {
		rules, err := table.Set(t.Context(), volume, "v", access.Rules{
			Hosts:       []access.Entry{{Name: "10.0.0.0/8"}}[:bits&1],
			Initiators:  []access.Entry{{Name: name}}[:bits>>1&1],
			Users:       []access.User{{Name: "alice", Secret: "twelve letters"}}[:bits>>2&1],
			TLS:         []access.Entry{{Name: "web"}}[:bits>>3&1],
			RequireAuth: bits>>4 == 1,
		})
		if err != nil {
			t.Fatal(err)
		}

		bypassed := false
		for _, p := range effectiveAccess(describeAccess(rules), at) {
			c := access.Client{
				Protocol:  access.Protocol(p.Protocol),
				Addr:      netip.MustParseAddr("10.0.0.1"),
				Initiator: name,
			}

			_, anonymous := table.Check(volume, "v", c)
			c.User, c.TLS = "alice", []string{"web"}
			_, authenticated := table.Check(volume, "v", c)
			c.Privileged = true
			_, local := table.Check(volume, "v", c)
			onlyLocal := local == nil && authenticated != nil
			if p.Open != (local == nil) || strings.Contains(p.Text, "privileged") != onlyLocal ||
				strings.Contains(p.Text, "without authentication") != (anonymous == nil) {
				t.Errorf("%+v: shown as %+v, but clients get %v and %v", rules, p, anonymous, authenticated)
			}

			bypassed = bypassed || (anonymous == nil && len(rules.Users)+len(rules.TLS) > 0)
		}

		if warning := bypassWarning("v", describeAccess(rules), at); (warning != "") != bypassed || (bypassed && rules.RequireAuth) {
			t.Errorf("%+v: bypassed = %v, with the warning %q", rules, bypassed, warning)
		}
	}
}
