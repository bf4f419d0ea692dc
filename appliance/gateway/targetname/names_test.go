package targetname

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/nbd/client"
)

// A node does not validate the names of a gateway's volumes. Whatever the name, the URI leads to
// that export of the node's own server.
func TestAttachKeepsTheExportName(t *testing.T) {
	for server, addresses := range map[string]api.Addresses{"127.0.0.1:10810": {NBD: "127.0.0.1:10810"}, "/run/weir/nbd": {NBDListeners: "unix:/run/weir/nbd"}} {
		for _, export := range []string{"web@drill-1", "x?socket=/nonexistent&socket=@drill-1", "db@failover-1#@drill-1", "db%40failover-1@drill-1", "/a b\n@drill-1"} {
			uri := Attach(addresses, export, ident.UUID{}).NBD
			if got, err := client.ParseURI(uri); err != nil || got.Address != server || got.Export != export {
				t.Errorf("%s leads to %+v, %v; want export %q of %s", uri, got, err, export, server)
			}
		}
	}

	const released = "nbd://127.0.0.1:1/db_1.a-b@2026-12-24T14:05+01"
	if got := Attach(api.Addresses{NBD: "127.0.0.1:1"}, "db_1.a-b@2026-12-24T14:05+01", ident.UUID{}).NBD; got != released {
		t.Errorf("got %s, want %s", got, released)
	}
}
