package system

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
)

// TestGuideRegroup follows regroup.md.
func TestGuideRegroup(t *testing.T) {
	need(t, "qemu-io")
	ctx := testContext(t, 3*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "regroup.md")
	s := startSite(t, ctx, "--volume", "web:4M", "--volume", "shop/till:1M", "--volume", "billing/ledger:1M")
	d := s.gateway
	page.On("gw", d.Data)
	page.Replace("/srv/standby", page.Dir)
	page.Replace("/srv/audit", page.Dir)
	weir(t, ctx, d, "disk", "add", "web", "raw", filepath.Join(page.Dir, "web.img"), "--node", "p1")
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 1)
	waitDisks(t, ctx, d, "web")
	page.Run("create web@noon")
	page.Run("volume move")
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 2)
	page.Run("--dry-run")

	page.Run("create --group")
	page.Run("snapshot list")
	if out := weir(t, ctx, s.provider, "snapshot", "list", "--group", "gw1/shop", "close"); !strings.Contains(out, "ledger") {
		t.Errorf("the moment at the provider:\n%s", out)
	}
	weir(t, ctx, d, "snapshot", "create", "till@noon")
	declined(t, ctx, d, 5, "snapshot", "list", "--group", "main,shop", "noon")
	weir(t, ctx, d, "volume", "revert", "main/web@noon")
	qemuBlock(t, ctx, "read", nbdURI(d, "web"), 0, 1)
	page.Run("snapshot export")
	qemuBlock(t, ctx, "read", filepath.Join(page.Dir, "web.raw"), 0, 2)
	page.Run("snapshot serve")
	run(t, ctx, "qemu-io", "-r", "-f", "raw", "-c", "read -P 2 0 4k", nbdURI(d, "web@drill-shop"))
	page.Run("delete drill-shop")
	page.Run("delete drill-billing")
	page.Fails("delete web@close", 5)
	declined(t, ctx, d, 5, "snapshot", "delete", "--group", "shop", "close")
	page.Run("delete --group")
}
