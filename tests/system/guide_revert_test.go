package system

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideRevert follows revert.md: a deleted directory is restored in the volume and on its
// standby disk.
//
//weir:extra
func TestGuideRevert(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "debugfs", "nbdcopy", "qemu-img")
	ctx := testContext(t, 5*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "revert.md")
	at := func(name string) string { return filepath.Join(page.Dir, name) }
	d := start(t, ctx, upSpec(t, "--volume", "web:16M", "--volume", "db:4M", "--disk", "web:raw:"+at("web.img")))
	page.On("gw", d.Data)
	page.Replace("/srv/standby", page.Dir)
	run(t, ctx, "sh", "-ec", `cd "$0"; mkdir -p tree/project; echo the plan >tree/project/plan.txt; mkfs.ext4 -q -d tree good.img 16M
		cp good.img bad.img; printf 'rm project/plan.txt\nrmdir project\n' | debugfs -w bad.img`, page.Dir)

	shows := func(image string, db byte) {
		t.Helper()
		run(t, ctx, "qemu-img", "compare", at(image), nbdURI(d, "web"))
		run(t, ctx, "cmp", at(image), at("web.img"))
		qemuBlock(t, ctx, "read", nbdURI(d, "db"), 0, db)
	}

	run(t, ctx, "nbdcopy", at("good.img"), nbdURI(d, "web"))
	waitDisks(t, ctx, d, "web")
	good := time.Now()
	time.Sleep(time.Second) // times have a resolution of one second
	run(t, ctx, "nbdcopy", at("bad.img"), nbdURI(d, "web"))
	qemuBlock(t, ctx, "write", nbdURI(d, "db"), 0, 7)
	waitDisks(t, ctx, d, "web")

	page.Replace("--at 14:00", "--at "+good.Format(time.RFC3339Nano))
	page.Replace("4711", regexp.MustCompile(`\d+`).FindString(page.Run("--dry-run")))
	page.Aside("gw$ weir snapshot ls web@4711 /project", 0, "…", "… plan.txt")
	page.Aside("gw$ weir snapshot get web@4711 /project/plan.txt --out plan.txt", 0, "…")

	if got, err := os.ReadFile(at("plan.txt")); !bytes.Equal(got, []byte("the plan\n")) {
		t.Errorf("the file has %q: %v", got, err)
	}

	host := dialNBD(t, d, "web")
	page.Aside("gw$ weir restore web --at 14:00 --yes", 5,
		"weir: conflict: volume web is attached by … (session 3)",
		"unmount and detach it there, or shut that host down",
		"to see the commands that detach it, run at this gateway:",
		"weir volume attach web --detach")

	_ = host.Close()
	shows("bad.img", 7)

	before := regexp.MustCompile(`before-revert-\S+`).FindString(page.Run("--yes"))
	shows("good.img", 7)

	// The command's startup time is unknown, so revert to a time after which nothing has changed.
	time.Sleep(time.Second)
	page.Aside(`gw$ weir restore main --at "1 second ago" --yes`, 0, "reverted to point 1 of …", "web: 0 B written", "db: 0 B written", "…")
	shows("good.img", 7)

	qemuBlock(t, ctx, "write", nbdURI(d, "db"), 0, 8)
	page.Aside("gw$ weir restore main --yes --at "+before, 0, "reverted to point "+before+" of …", "…")
	shows("bad.img", 7)

	weir(t, ctx, d, "volume", "delete", "db", "--yes")
	page.Aside("gw$ weir restore main/typo --yes --at "+before, 4, "…")
	page.Aside("gw$ weir restore main/db --yes --at "+before, 0, "reverted to point "+before+" of …", "…")
	shows("bad.img", 7)
	weir(t, ctx, d, "snapshot", "delete", "web@"+before, "--yes")
	verified(t, ctx, d)
}

// qemuBlock uses QEMU to "write" a block filled with b to a file or export, or to "read" and check
// it.
func qemuBlock(t *testing.T, ctx context.Context, do, place string, block int, b byte) {
	t.Helper()
	run(t, ctx, "qemu-io", "-f", "raw", "-c", fmt.Sprintf("%s -P %d %d 4k", do, b, block<<12), place)
}
