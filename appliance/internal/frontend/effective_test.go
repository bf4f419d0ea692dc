package frontend

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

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
			if p.Open != (authenticated == nil) || strings.Contains(p.Text, "without authentication") != (anonymous == nil) {
				t.Errorf("%+v: shown as %+v, but clients get %v and %v", rules, p, anonymous, authenticated)
			}

			bypassed = bypassed || (anonymous == nil && len(rules.Users)+len(rules.TLS) > 0)
		}

		if warning := bypassWarning("v", describeAccess(rules), at); (warning != "") != bypassed || (bypassed && rules.RequireAuth) {
			t.Errorf("%+v: bypassed = %v, with the warning %q", rules, bypassed, warning)
		}
	}
}
