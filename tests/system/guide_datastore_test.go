package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideDatastore follows datastore.md with a datastore on LVM, which gets a third VM at the
// standby site.
//
//weir:extra
func TestGuideDatastore(t *testing.T) {
	testenv.Need(t, "qemu-img", "mkfs.ext4", "openssl")
	ctx := testContext(t, 10*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "datastore.md")
	s := startSite(t, ctx)
	standby := s.startGateway(t, ctx, "gw2")
	awaitSuccess(t, s.provider, "cluster", "site", "standby", "gw2", "--node", "p1")
	page.On("gw1", s.gateway.Data)
	page.On("p1", s.provider.Data)
	page.Replace("/srv/standby", page.Dir)
	page.Replace(" 2T", " 128M")

	for _, command := range []string{"volume create", "disk add", "openssl", "access set", "volume attach"} {
		page.Run(command)
	}

	secret, err := os.ReadFile(filepath.Join(page.Dir, "hosts.secret"))
	if err != nil {
		t.Fatal(err)
	}

	uri := func(d *harness.Daemon) string {
		v, err := d.Client.Volume(ctx, "store")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Replace(v.Attach.ISCSI, "://", "://hosts%"+strings.TrimSpace(string(secret))+"@", 1)
	}

	store := fstest.NewDatastore(t, 1)
	model := store.Disks[0]
	db := datastoreGuest(t, "db", 1)
	store.Add("vm-100-disk-0", datastoreGuest(t, "mail", 3), fstest.Extents{First: 64, Count: 32})
	store.Add("vm-101-disk-0", db, fstest.Extents{Count: 32})
	run(t, ctx, "qemu-img", "convert", "-n", model, uri(s.gateway))
	weir(t, ctx, s.gateway, "snapshot", "create", "store@good")
	waitDisks(t, ctx, s.gateway, "store")

	for _, command := range []string{"recovery new", "drill", "snapshot ls", "snapshot get"} {
		page.Run(command)
	}

	run(t, ctx, "cmp", db, filepath.Join(page.Dir, "vm-101.raw"))

	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the node misses the gateway", func() bool { return strings.Contains(weir(t, ctx, s.provider, "failover"), "unreachable") })
	page.Run("failover site")
	run(t, ctx, "qemu-img", "compare", model, uri(standby))
	store.Add("vm-102-disk-0", datastoreGuest(t, "web", 2), fstest.Extents{First: 32, Count: 32})
	run(t, ctx, "qemu-img", "convert", "-n", model, uri(standby))

	home := s.startGateway(t, ctx, "gw1")
	for _, command := range []string{"--hold", "--yes", "failback site"} {
		page.Run(command)
	}

	run(t, ctx, "qemu-img", "compare", model, uri(home))
	waitDisks(t, ctx, home, "store")
	run(t, ctx, "cmp", model, filepath.Join(page.Dir, "store.img"))
}
