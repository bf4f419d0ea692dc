package system

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideRegroup follows the sections of groups.md on moving a volume and on a common point of
// two groups.
//
//weir:extra
func TestGuideRegroup(t *testing.T) {
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 3*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "groups.md", "Move a volume to another group", "One moment of several groups")
	s := startSite(t, ctx, "--volume", "web:4M", "--volume", "shop/till:1M", "--volume", "billing/ledger:1M")
	d := s.gateway
	page.On("gw", d.Data)
	page.Replace("/srv/standby", page.Dir)
	page.Replace("/srv/audit", page.Dir)
	weir(t, ctx, d, "disk", "add", "web", "raw", filepath.Join(page.Dir, "web.img"), "--node", "p1")
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 1)
	waitDisks(t, ctx, d, "web")
	weir(t, ctx, d, "snapshot", "create", "web@noon")
	page.Run("volume move")
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 2)
	page.Aside("gw$ weir restore web --at noon --dry-run", 0, "would revert to point noon of …", "…")

	page.Run("create --group")
	page.Aside("gw$ weir snapshot list --group shop close", 0, "GROUP …", "billing close …", "shop close …")
	if out := weir(t, ctx, s.provider, "snapshot", "list", "--group", "gw1/shop", "close"); !strings.Contains(out, "ledger") {
		t.Errorf("the moment at the provider:\n%s", out)
	}

	weir(t, ctx, d, "snapshot", "create", "till@noon")
	declined(t, ctx, d, 5, "snapshot", "list", "--group", "main,shop", "noon")
	weir(t, ctx, d, "restore", "main/web", "--at", "noon", "--yes")
	qemuBlock(t, ctx, "read", nbdURI(d, "web"), 0, 1)
	page.Aside("gw$ weir snapshot export --group shop,billing close /srv/audit", 0,
		"…", "/srv/audit/ledger.raw", "/srv/audit/till.raw", "/srv/audit/web.raw")
	qemuBlock(t, ctx, "read", filepath.Join(page.Dir, "web.raw"), 0, 2)
	weir(t, ctx, d, "snapshot", "serve", "--group", "shop,billing", "close", "--name", "drill")
	run(t, ctx, "qemu-io", "-r", "-f", "raw", "-c", "read -P 2 0 4k", nbdURI(d, "web@drill-shop"))
	weir(t, ctx, d, "clone", "delete", "drill-shop")
	weir(t, ctx, d, "clone", "delete", "drill-billing")

	page.Aside("gw$ weir snapshot delete web@close --yes", 5,
		"weir: conflict: point close is part of a snapshot of the groups shop,billing, whose points are kept together",
		"to delete them all:", "weir snapshot delete --group shop,billing close")

	declined(t, ctx, d, 5, "snapshot", "delete", "--group", "shop", "close")
	weir(t, ctx, d, "snapshot", "delete", "--group", "shop,billing", "close", "--yes")
}
