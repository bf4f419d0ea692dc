package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestDowngrade upgrades all daemons, goes back to the newest release as upgrade.md describes, and
// upgrades again.
//
//weir:extra
func TestDowngrade(t *testing.T) {
	old, version := releasetest.Binary(t), harness.NewestRelease().Version
	s := startUpgradedSite(t, old)
	for _, daemon := range []*harness.Daemon{s.gateway, s.cluster.nodes[nodeNames[0]]} {
		wants(t, weir(t, s.ctx, daemon, "status", "--json"), `"oldest_release": "`+version+`"`)
		wants(t, weir(t, s.ctx, daemon, "status"), "the data needs release "+version)
	}

	// The release must also start with the access rules as this build stores them at a node.
	s.weir("volume", "access", "set", "a", "--host", "127.0.0.0/8")
	for _, name := range nodeNames {
		testenv.Eventually(t, "the node has stored the access rules", func() error {
			_, err := os.Stat(filepath.Join(s.cluster.nodes[name].Data, "access", "rules.json.backup"))
			return err
		})
	}

	s.stop()
	s.startWith(old)
	s.expectSnapshots("released", "upgraded")
	s.work("downgraded")

	s.stop()
	s.startWith(weirBinary)
	s.work("again")
	s.expectSnapshots("downgraded")
}

// upgradedSite has the attached volume "a" and the VM "web", which has no local copy. Both have
// standby disks.
type upgradedSite struct {
	*protectedVM
	t         *testing.T
	cluster   *cluster
	standby   string
	blocks    int // written to the volume
	snapshots map[string]siteWrites
}

// siteWrites counts the writes to the volume and to the VM.
type siteWrites struct {
	blocks int
	vm     uint64
}

// startUpgradedSite uses a site with the binary old, and then with this build.
func startUpgradedSite(t *testing.T, old string) *upgradedSite {
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 8*time.Minute)
	c := &cluster{dir: t.TempDir(), names: nodeNames, binary: old}
	c.start(t, ctx)
	s := &upgradedSite{t: t, cluster: c, standby: t.TempDir(), snapshots: map[string]siteWrites{}}
	s.protectedVM = newVMBeside(t, ctx, c.gateway, vmtest.Options{Libvirt: virttest.Start(t), Size: 16 << 20})
	s.protect("web", "--standby", s.standby, "--node", nodeNames[0], "--local-copy", "none")
	s.weir("disk", "add", "a", "raw", filepath.Join(s.standby, "a.raw"), "--node", nodeNames[0])
	s.awaitFirstCopy()
	s.work("released")

	s.stop()
	s.startWith(weirBinary)
	s.work("upgraded")
	return s
}

func (s *upgradedSite) stop() {
	s.must(s.gateway.Stop())
	for _, node := range s.cluster.nodes {
		s.must(node.Stop())
	}
}

func (s *upgradedSite) startWith(binary string) {
	s.write(1)
	written := time.Now()
	for name, node := range s.cluster.nodes {
		node.Binary = binary
		s.cluster.nodes[name] = start(s.t, s.ctx, node.Spec)
	}

	s.gateway.Binary = binary
	s.gateway = start(s.t, s.ctx, s.gateway.Spec)
	s.cluster.gateway = s.gateway

	s.await("the provider has a new round", func(p api.Protection) bool {
		sealed := p.Last != nil && p.Last.Moment.After(written)
		return sealed && p.Point != nil && p.Point.End >= p.Last.End
	})
}

// work writes to the volume and to the VM, creates a snapshot of each, and compares the standby
// disks with what was written.
func (s *upgradedSite) work(snapshot string) {
	testenv.Progress(s.t, "writing the snapshots %s", snapshot)
	s.write(10)
	s.checkSnapshot(snapshot)
	s.blocks++
	qemuBlock(s.t, s.ctx, "write", nbdURI(s.gateway, "a"), s.blocks, byte(s.blocks))
	s.weir("snapshot", "create", "a@"+snapshot)
	s.snapshots[snapshot] = siteWrites{s.blocks, s.writer.Done()}

	s.awaitCleanDisks()
	waitDisks(s.t, s.ctx, s.gateway, "a", "web-hda", "web-hdb")
	s.expectBlocks(filepath.Join(s.standby, "a.raw"), s.blocks)
	run(s.t, s.ctx, "cmp", s.Images[1], filepath.Join(s.standby, "web-hdb.raw"))
	verified(s.t, s.ctx, s.gateway)
}

// awaitCleanDisks waits until the three standby disks are clean.
func (s *upgradedSite) awaitCleanDisks() {
	testenv.Eventually(s.t, "the standby disks are clean", func() error {
		disks, err := s.gateway.Client.Disks(s.ctx)
		if err != nil {
			return err
		}
		if len(disks) != 3 || slices.ContainsFunc(disks, func(d api.Disk) bool { return d.State != "clean" }) {
			return fmt.Errorf("%+v", disks)
		}
		return nil
	})
}

func (s *upgradedSite) expectSnapshots(names ...string) {
	for _, name := range names {
		want := s.snapshots[name]
		s.expectBlocks(nbdURI(s.gateway, "a@"+name), want.blocks)
		if got, err := s.writesAt(name); err != nil || got != want.vm {
			s.t.Errorf("snapshot %s has %d writes of the VM (%v), want %d", name, got, err, want.vm)
		}
	}
}

// expectBlocks checks that a copy of the volume has exactly the first n writes.
func (s *upgradedSite) expectBlocks(place string, n int) {
	command := []string{"qemu-io", "-r", "-U", "-f", "raw", place, "-c", fmt.Sprintf("read -P 0 %d 1M", (n+1)<<12)}
	for block := 1; block <= n; block++ {
		command = append(command, "-c", fmt.Sprintf("read -P %d %d 4k", block, block<<12))
	}
	run(s.t, s.ctx, command...)
}
