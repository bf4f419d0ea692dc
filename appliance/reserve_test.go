package appliance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	space "github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/tests/testenv"
)

func mountMemory(t *testing.T, size string) string {
	testenv.NeedRoot(t, "mount a small file system")
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// fillToReserve leaves only the reserve of the file system at dir free, until undo is called.
func fillToReserve(t *testing.T, dir string) (undo func()) {
	ok := ending(t, nil)
	f, err := os.Create(filepath.Join(dir, "filler"))
	ok(nil, err)
	defer f.Close()
	ok(nil, syscall.Fallocate(int(f.Fd()), 0, 0, space.Measure(dir).Available()+8<<20))
	return func() { ok(nil, os.Remove(f.Name())) }
}

// The file system is large enough for its reserve to exceed the fixed minimum of imports.
//
//weir:full-only
func TestGatewayLeavesTheReserveToHosts(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-nbd", "gzip")
	small, tiny, ctx, ok := mountMemory(t, "840m"), mountMemory(t, "1m"), t.Context(), ending(t, nil)

	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	nodeConfig, c := siteConfigs(t)
	node := start(t, api.RoleProvider, nodeConfig)
	defer stop(t, node)

	c.Providers, c.Data, c.LogBudget, c.EpochBytes = []string{node.Addresses().Provider}, filepath.Join(small, "data"), 4<<20, 1<<20
	s := start(t, api.RoleGateway, c)
	defer stop(t, s)

	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 8 << 20}))
	image, content := filepath.Join(t.TempDir(), "image"), noiseOf(1, 1<<20)
	ok(nil, os.WriteFile(image, content, 0o600))
	ok(nil, exec.Command("sh", "-c", `qemu-img convert -O qcow2 "$0" "$0.qcow2" && gzip "$0.qcow2"`, image).Run())

	undo := fillToReserve(t, small)
	refused(second(s.volumes.ImportVolume(ctx, "i", api.VolumeImport{Source: image, Format: "raw"}, quiet)), "an import needs")
	refused(second(s.volumes.ImportVolume(ctx, "i", api.VolumeImport{Source: image + ".qcow2.gz"}, quiet)), "0 bytes are unpacked")
	put(t, s, "v", content, 0)
	ok(s.verifier.Wait(ctx, "v", quiet))

	existing := filepath.Join(tiny, "v.img")
	ok(nil, os.WriteFile(existing, content[:4096], 0o600))

	refused(second(s.standbyDisks.AddDisk(ctx, api.DiskAdd{
		Volume: "v",
		Kind:   "raw",
		Place:  existing,
		Policy: "overwrite",
	})), "the disk was not added")

	testenv.Until(t, "the node knows that the group cannot fail back", func() bool {
		seen, _, _ := s.main().Cluster.LatestOf(s.main().Path.ID())
		return strings.Contains(seen.GetMachine().GetHome().GetFailbackObstacle(), "must stay free")
	})

	ok(node.failovers.Failover(ctx, api.FailoverRequest{Group: "g1/main", Force: true, Without: []string{"v"}}, quiet))
	testenv.Until(t, "the gateway is fenced", func() bool { return s.main().Diverged.Get() != nil })
	refused(second(s.failbackService.StartFailback(ctx, api.DefaultGroup, api.FailbackStart{Lost: true})), "the failback was not started")

	// A failback that had started when there was space stops while it copies. A change of the base
	// gives it something to copy.
	base := filepath.Join(s.main().Home.Dir(), "base-"+s.main().VolumeIDs()[0].String()+".raw")
	ok(nil, os.WriteFile(base, noiseOf(2, 1<<20), 0o600))
	ok(nil, s.main().Record.Change(func(r *group.Record) { r.Failback = new(s.main().Path.ID()) }))
	s.gateway.Reopen(s.main())

	testenv.Eventually(t, "the failback has stopped", func() error {
		f, err := s.failbackService.Failback(ctx, api.DefaultGroup)
		if f.State != api.FailbackFailed || !strings.Contains(f.Error, "must stay free") {
			return fmt.Errorf("%+v, %v", f, err)
		}
		return nil
	})

	undo()
	ok(s.failbackService.StartFailback(ctx, api.DefaultGroup, api.FailbackStart{Lost: true}))
}
