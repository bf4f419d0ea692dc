package system

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// upAsShown starts the page's next `weir up` command, with free ports and the given data directory.
func upAsShown(t *testing.T, ctx context.Context, page *guide.Reader, data string) {
	page.Replace("http://127.0.0.1:8480/setup?token=…", "weir user link") // the test has no terminal
	t.Helper()
	spec := upSpec(t, page.Take("weir up")[2:]...)
	spec.Data = filepath.Join(page.Dir, data)
	d := start(t, ctx, spec)
	page.Logged(spec.Log)
	page.On("", d.Data)
	page.Replace("nbd://127.0.0.1/web", nbdURI(d, "web"))
}

// TestGuideReadme follows README.md, and then cuts over. The standby disk must hold the host's writes
// from before the wipe.
func TestGuideReadme(t *testing.T) {
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 2*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "../../README.md", "Replicate and restore")
	page.Replace("bin/weir", "weir")
	page.Replace("~", page.Dir)
	page.Replace("$HOME", page.Dir)
	page.Run("mkdir")
	upAsShown(t, ctx, page, "weir/data")

	page.Run("write -P")
	page.Run("wait web")
	second := strings.TrimSpace(page.Run("date"))
	page.Run("write -z")
	page.Replace("14:00:05", second)
	page.Run("restore")

	page.Aside("$ weir migrate start --wait", 0, "group main: following, …", "…")
	page.Aside("$ weir migrate cutover", 0, "group main: done, …", "…")
	page.AwaitAside("$ weir status --check", 0, "weir gateway (gateway and provider): ok", "group main was cut over, and nothing protects its volumes", "…")
	run(t, ctx, "qemu-io", "-f", "raw", "-c", "read -P 7 0 16M", filepath.Join(page.Dir, "weir/web.img"))
}

// TestGuideQuickstart follows quickstart.md: in the end the standby disk equals the imported image.
func TestGuideQuickstart(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "qemu-io")
	ctx := testContext(t, 2*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "quickstart.md")
	upAsShown(t, ctx, page, "data")
	for _, words := range []string{"mkdir", "mkfs", "volume import", "disk add", "wait", "snapshot create", "qemu-io", "snapshot get", "restore", "verify"} {
		page.Run(words)
	}
	run(t, ctx, "cmp", filepath.Join(page.Dir, "old.img"), filepath.Join(page.Dir, "standby.img"))
}

// TestGuideCluster follows cluster.md: the gateway joins and commits points.
func TestGuideCluster(t *testing.T) {
	m := newMachinePark(t, testContext(t, 2*time.Minute), "cluster.md", "Set it up", "Keep the authority's key offline")
	m.at("p1").Run("cluster init")

	for _, name := range []string{"p1", "p2", "gw"} {
		if name != "p1" {
			m.Replace("TOKEN", lastWordOf(m.Await("cluster token", 0)))
		}
		m.Replace(" --nbd gw.example:10809 --iscsi gw.example:3260", " --volume web:4M")
		m.bootAsShown(name, "--data")
		m.Logged(m.daemons[name].Log)
	}

	m.prints("gw", "is committed", "wait", "web")
	m.Run("--out certs")
}
