package system

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// moveSites is what the pages on failover and moves begin with: volume web of gw1, with a 1 in its
// first block and a standby disk at p1, and an idle gw2.
type moveSites struct {
	*site
	gw2  *harness.Daemon
	page *guide.Reader
	back *guide.Reader // failback.md, with which both tests continue
	disk string
}

func startMoveSites(t *testing.T, ctx context.Context, name string, sections ...string) moveSites {
	t.Helper()
	testenv.Need(t, "qemu-img")
	s := moveSites{page: guide.Follow(t, ctx, weirBinary, name, sections...)}
	back := []string{"Have a gateway serve the volumes", "Fail back attached volumes"}
	if name == "moving.md" { // that page serves the volumes itself
		back = back[1:]
	}

	s.back = guide.Follow(t, ctx, weirBinary, "failback.md", back...)
	s.disk = filepath.Join(s.page.Dir, "web.img")
	s.site = startSite(t, ctx, "--volume", "web:8M", "--disk", "web:raw:"+s.disk)
	s.gw2 = s.startGateway(t, ctx, "gw2")

	for _, page := range []*guide.Reader{s.page, s.back} {
		page.On("p1", s.provider.Data)
		page.On("gw1", s.gateway.Data)
		page.On("gw2", s.gw2.Data)
		page.Replace("/srv/standby", s.page.Dir)
	}

	qemuBlock(t, ctx, "write", nbdURI(s.gateway, "web"), 0, 1)
	waitDisks(t, ctx, s.gateway, "web")
	return s
}

// comesBack writes at gw2, follows the page's way back, and finds at gw1 what was written at the
// source, on the disk and at gw2.
func (s moveSites) comesBack(t *testing.T, ctx context.Context) {
	t.Helper()
	qemuBlock(t, ctx, "write", nbdURI(s.gw2, "web"), 2, 3)
	s.back.Run("--hold")
	s.back.Run("--yes")
	s.back.Run("weir failback gw1")
	for block := range 3 {
		qemuBlock(t, ctx, "read", nbdURI(s.gateway, "web"), block, byte(block+1))
	}
	qemuBlock(t, ctx, "write", nbdURI(s.gateway, "web"), 3, 4)
}

// TestGuideFailover follows site-lost.md and failback.md. The old gateway returns while the
// server runs on its disk: it is fenced, and leaves that disk alone.
//
//weir:extra
func TestGuideFailover(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startMoveSites(t, ctx, "../runbooks/site-lost.md", "Fail over without a plan")
	if out := declined(t, ctx, s.provider, 5, "failover", "gw1/main"); !strings.Contains(out, "--force") {
		t.Errorf("while the gateway runs: %s", out)
	}

	weir(t, ctx, s.gateway, "snapshot", "create", "web@good")
	s.page.AwaitAside("p1$ weir failover", 0, "…", "gw1/main online standby … nothing")
	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}

	s.page.Await("weir status", 0)
	s.page.AwaitAside("p1$ weir status", 0, "…", "weir failover gw1", "if the gateway is retired:", "weir cluster revoke gw1", "…")
	s.page.Run("weir failover")
	s.page.Run("weir failover gw1 --dry-run")
	s.page.Run("weir failover gw1")
	s.page.Aside("p1$ weir migrate domain --failover gw1/main --name web --memory 4G --qemu", 0,
		"…", "qemu-system-x86_64 …", "…", "-blockdev 'driver=file,filename=/srv/standby/web.img,…", "…")
	qemuBlock(t, ctx, "write", s.disk, 1, 2)

	s.gateway = start(t, ctx, s.gateway.Spec)
	s.page.AwaitAside("gw1$ weir status", 0, "…", "failed over: nothing protects its volumes", "…")
	if _, err := harness.Run(ctx, "qemu-io", "-f", "raw", "-c", "write 0 4k", nbdURI(s.gateway, "web")); err == nil {
		t.Error("the old gateway takes writes")
	}
	if out := weir(t, ctx, s.provider, "disk", "list"); strings.Contains(out, s.disk) {
		t.Errorf("the server's disk follows again: %s", out)
	}

	s.back.Run("group grant")
	s.back.Run("group restore")
	qemuBlock(t, ctx, "read", nbdURI(s.gw2, "web"), 1, 2)
	weir(t, ctx, s.gw2, "restore", "web", "--at", "good", "--yes") // the page's advice for a newest point that is bad
	qemuBlock(t, ctx, "read", nbdURI(s.gw2, "web"), 1, 0)
	qemuBlock(t, ctx, "write", nbdURI(s.gw2, "web"), 1, 2)
	s.comesBack(t, ctx)
}

// TestGuideMoveAndBack follows moving.md and failback.md. What the trial writes reaches neither the
// source nor the disk.
//
//weir:extra
func TestGuideMoveAndBack(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startMoveSites(t, ctx, "moving.md", "Try it on a clone")
	weir(t, ctx, s.provider, "cluster", "site", "standby", "gw2", "--node", "p1")
	s.page.Run("snapshot create")
	s.page.Run("snapshot serve")
	s.page.Run("volume attach")
	s.page.Aside("p1$ weir migrate domain --clone trial-run --qemu", 0, "…", "-blockdev 'driver=nbd,…,export=web@trial-run,…", "…")
	qemuBlock(t, ctx, "read", nbdURI(s.provider, "web@trial-run"), 0, 1)
	qemuBlock(t, ctx, "write", nbdURI(s.provider, "web@trial-run"), 0, 9)
	s.page.AwaitAside("p1$ weir clone delete trial-run --yes", 0)
	weir(t, ctx, s.gateway, "snapshot", "delete", "web@trial", "--yes")

	s.page.Open("moving.md", "Start a machine on the disks instead")
	s.page.Run("migrate start")
	s.page.Run("migrate cutover")
	qemuBlock(t, ctx, "write", s.disk, 1, 2)
	for _, machine := range []string{"gw1", "p1"} {
		s.back.AwaitAside(machine+"$ weir status", 0, "…", "moved: nothing protects its volumes", "…")
	}

	s.page.Run("migrate cutover gw1/main")
	s.back.AwaitAside("gw1$ weir status", 0, "…", "moved: gateway gw2 protects its volumes", "…")
	s.back.Replace("weir failback gw1", "weir failback gw1/main") // as the cutover has advised
	s.comesBack(t, ctx)
}

// TestFailoverUnderAWriter forces a failover while a host writes in mode sync: every acknowledged
// write is on the disk. Volumes without a disk are refused first, and a node that is killed
// meanwhile finishes with the same command.
//
//weir:extra
func TestFailoverUnderAWriter(t *testing.T) {
	testenv.Need(t, "qemu-img")
	ctx := testContext(t, 3*time.Minute)
	s := startSite(t, ctx, "--volume", "v:64M", "--volume", "swap:1M")
	weir(t, ctx, s.gateway, "group", "mode", "sync")
	waitDisks(t, ctx, s.gateway, "v")

	if out := declined(t, ctx, s.provider, 5, "failover", "gw1/main", "--force"); !strings.Contains(out, "--disk v=") {
		t.Errorf("without a disk: %s", out)
	}

	declined(t, ctx, s.provider, 4, "failover", "gw1/other")
	qemuBlock(t, ctx, "write", nbdURI(s.gateway, "swap"), 0, 1) // nothing was fenced

	host, acked := dialNBD(t, s.gateway, "v"), make(chan int64, 1)
	writing := make(chan struct{})
	go func() {
		var n int64
		for host.WriteAt([]byte(strings.Repeat("x", 4096)), n<<12, true) == nil {
			if n++; n == 10 {
				close(writing)
			}
		}
		acked <- n
	}()

	select {
	case <-writing:
	case n := <-acked:
		t.Fatalf("write %d has failed", n)
	}

	disk := filepath.Join(s.dir, "v.img")
	in := api.FailoverRequest{
		Group:   "gw1/main",
		Force:   true,
		Disks:   map[string]string{"v": disk},
		Without: []string{"swap"},
	}

	for _, step := range []string{"fencing", "bringing", "releasing"} {
		_, err := s.provider.Client.Failover(ctx, in, func(p api.Progress) {
			if strings.HasPrefix(p.What, step) {
				_ = s.provider.Kill()
			}
		})
		if errors.Is(err, api.ErrNotFound) {
			t.Errorf("at a node that has just started: %v", err)
		}
		_ = s.provider.Kill() // progress may leave a step out
		s.provider = start(t, ctx, s.provider.Spec)
	}

	if f, err := s.provider.Client.Failover(ctx, in, nil); err != nil || f.State != api.FailoverDone || len(f.Disks) != 1 {
		t.Fatalf("%+v, %v", f, err)
	}

	n := <-acked
	if got, err := os.ReadFile(disk); !strings.HasPrefix(string(got), strings.Repeat("x", int(n<<12))) {
		t.Errorf("the disk lacks some of %d writes: %v", n, err)
	}

	t.Logf("%d writes were acknowledged", n)
	weir(t, ctx, s.gateway, "group", "takeover")
	qemuBlock(t, ctx, "write", nbdURI(s.gateway, "swap"), 0, 2)
}
