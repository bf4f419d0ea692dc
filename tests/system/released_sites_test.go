package system

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedSites opens a node and a gateway of release 0.3.0. They have clones, bulk packs,
// standby disks, a plan with a drill, and a protected VM whose last write is in no round yet.
//
//weir:extra
func TestReleasedSites(t *testing.T) {
	s := unpackSites(t, "0.3.0", "/tmp/compat3")
	if s == nil {
		return
	}

	ctx, node := s.ctx, s.startNode() // The node is read before the gateway could repair it.
	checkPoints(t, node, map[string]string{
		"web@first":      "5c12c4b553232ead",
		"web@second":     "19dcd9813ae5e2a1",
		"big@burst":      "2a07fd6597cb37b8",
		"app-vda@round1": "cf5fb720b058a064",
		"app-vda@round2": "b5a5cdab10643383",
		"app-vdb@round1": "2fcd398024ccb91b",
		"app-vdb@round2": "d80aafbb0fdb668d",
	})

	s.checkServed(node, "web@c2", "b58f770c495c0480")
	wants(t, weir(t, ctx, node, "recovery", "report", "shop", "--html"), "aca2b26c", "data:image/png")
	wants(t, weir(t, ctx, node, "group", "machine", "gw/main", "--point", "first", "--json"), "uefi-secure", "52:54:00:aa:bb:01")

	s.startVM("qmp", "vda.qcow2", "vdb.qcow2")
	gateway := s.startGateway()
	s.checkServed(gateway, "web", "f89b742360a93c35")
	s.checkServed(gateway, "web@c1", "67bc5c0f474d4fa8")
	s.checkServed(gateway, "big", "7c33f6f822a9d040")
	wants(t, weir(t, ctx, gateway, "snapshot", "schedule", "list"), "nightly")
	weir(t, ctx, gateway, "snapshot", "create", "app-vda@round3")
	waitDisks(t, ctx, gateway, "web", "app-vda")
	checkHash(t, s.dir+"/standby/web.raw", "f89b742360a93c35")
	checkHash(t, s.dir+"/standby/app-vda.raw", "b917b895f5490b6a")
	verified(t, ctx, gateway)
	weir(t, ctx, gateway, "scrub")
}

// TestReleasedMachines opens a node and a gateway of release 0.4.0, whose groups share blocks. The
// VM mail is failed over. The VM app has no local copy, an unsent round, and a later write.
//
//weir:extra
func TestReleasedMachines(t *testing.T) {
	s := unpackSites(t, "0.4.0", "/tmp/compat4")
	if s == nil {
		return
	}

	points := map[string]string{
		"web@first":       "e144b5abee0513c4",
		"copy@first":      "e307d8402ae71db5",
		"app-vda@round1":  "399d389d63ddd2e8",
		"mail-vda@round1": "2c2bf0e92c4b0722",
	}

	ctx, node := s.ctx, s.startNode()
	checkPoints(t, node, points)
	wants(t, weir(t, ctx, node, "machine", "show", "mail", "--json"), s.dir+"/standby/mail-vda.raw")
	wants(t, weir(t, ctx, node, "snapshot", "list", "mail-vda", "--json"), `"suspect": true`)
	wants(t, weir(t, ctx, node, "cluster", "site"), "home", "standby")
	wants(t, weir(t, ctx, node, "recovery", "show", "shop", "--json"), "lan/dmz", `"static": true`)
	wants(t, weir(t, ctx, node, "group", "machine", "gw/main", "--point", "first", "--json"), "localtime", "5000c50000000001", "pcie-root-port")

	// While the VM's image is hidden, the unsent round can come only from the gateway's log.
	run(t, ctx, "mv", s.dir+"/vm", s.dir+"/hidden")
	gateway := s.startGateway()
	s.checkServed(gateway, "web", "398ea0faa3f829e6")
	s.checkServed(gateway, "copy", "079f77b023fe4a7d")

	testenv.Until(t, "the standby disk has the unsent round", func() bool {
		content, _ := os.ReadFile(s.dir + "/standby/app-vda.raw")
		return releasetest.Hash(content) == "205a05794f054892"
	})

	run(t, ctx, "mv", s.dir+"/hidden", s.dir+"/vm")
	s.startVM("app.qmp", "app.qcow2")
	awaitSuccess(t, gateway, "snapshot", "create", "app-vda@round3")

	for _, volume := range []string{"web", "copy", "app-vda"} {
		waitDisks(t, ctx, gateway, volume)
		weir(t, ctx, gateway, "verify", volume)
	}

	checkHash(t, s.dir+"/standby/web.raw", "398ea0faa3f829e6")
	checkHash(t, s.dir+"/standby/app-vda.raw", "be929ad15c7755fe")
	checkHash(t, s.dir+"/standby/mail-vda.raw", "67c6800fb8738c33")

	s.checkRebuiltIndex(gateway, node, points)
}

// checkRebuiltIndex stops the daemons, and checks that the released packs suffice without their
// index and the standby disks.
func (s *releasedSites) checkRebuiltIndex(gateway, node *harness.Daemon, points map[string]string) {
	t, ctx := s.t, s.ctx
	if err := errors.Join(gateway.Stop(), node.Stop(), os.RemoveAll(node.Data)); err != nil {
		t.Fatal(err)
	}
	s.unpack()
	run(t, ctx, "rm", "-r", node.Data+"/provider/replica/index", s.dir+"/standby")
	run(t, ctx, weirBinary, "provider", "index", "rebuild", "--data", node.Data)
	checkPoints(t, s.startNode(), points)
}

// releasedSites is the node p1 and the gateway gw of a release, which were both killed. Their files
// name fixed paths and a fixed port.
type releasedSites struct {
	t            *testing.T
	ctx          context.Context
	version, dir string
}

const releasedNodeAddress = "127.0.0.1:23802"

// unpackSites returns nil if it has run the test in another process.
func unpackSites(t *testing.T, version, dir string) *releasedSites {
	testenv.Need(t, "nbdcopy", "qemu-system-x86_64")
	if !releasetest.Isolate(t, weirBinary, dir) {
		return nil
	}
	s := &releasedSites{t, testContext(t, 5*time.Minute), version, dir}
	s.unpack()
	return s
}

func (s *releasedSites) unpack() {
	releasetest.Unpack(s.t, s.version, "sites", s.dir)
	releasetest.Renew(s.t, s.dir, "p1/certs", "p1/certs", "gw/certs")
}

func (s *releasedSites) start(name string, args ...string) *harness.Daemon {
	data := filepath.Join(s.dir, name)
	return start(s.t, s.ctx, harness.Spec{
		Binary: weirBinary,
		Args:   append(args, "--admin", "127.0.0.1:0"),
		Data:   data,
		Log:    data + ".log",
	})
}

func (s *releasedSites) startNode() *harness.Daemon {
	node := s.start("p1", "provider", "--listen", releasedNodeAddress, "--serve-nbd", "127.0.0.1:0", "--disk-places", s.dir+"/standby")
	awaitSuccess(s.t, node, "recovery", "show", "shop")
	return node
}

func (s *releasedSites) startGateway() *harness.Daemon {
	return s.start("gw", "gateway", "--providers", releasedNodeAddress, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--log-budget", "256M", "--epoch-bytes", "20M")
}

// startVM starts a paused QEMU. Its monitor socket and its images are in the directory vm.
func (s *releasedSites) startVM(socket string, images ...string) {
	dir := s.dir + "/vm/"
	vm := exec.CommandContext(s.ctx, "qemu-system-x86_64", "-nodefaults", "-display", "none", "-S", "-m", "64", "-qmp", "unix:"+dir+socket+",server=on,wait=off")
	for i, image := range images {
		d := "vd" + string(rune('a'+i))
		vm.Args = append(vm.Args, "-drive", "if=none,id=drive-"+d+",file="+dir+image, "-device", "virtio-blk-pci,id="+d+",drive=drive-"+d)
	}
	if err := vm.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _, _ = vm.Process.Kill(), vm.Wait() })
	testenv.Eventually(s.t, "QEMU listens", func() error { _, err := os.Stat(dir + socket); return err })
}

func (s *releasedSites) checkServed(d *harness.Daemon, export, want string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), export)
	run(s.t, s.ctx, "nbdcopy", nbdURI(d, export), file)
	checkHash(s.t, file, want)
}

// awaitSuccess repeats a weir command until it succeeds.
func awaitSuccess(t *testing.T, d *harness.Daemon, args ...string) {
	t.Helper()
	testenv.Eventually(t, "the command succeeds", func() error {
		_, err := harness.Run(t.Context(), append(append([]string{weirBinary}, args...), "--data", d.Data)...)
		return err
	})
}

// checkPoints exports each VOLUME@POINT, and compares it with its hash.
func checkPoints(t *testing.T, d *harness.Daemon, hashes map[string]string) {
	t.Helper()
	if len(hashes) == 0 {
		t.Error("there are no points to check")
	}
	for point, want := range hashes {
		file := filepath.Join(t.TempDir(), point)
		weir(t, t.Context(), d, "snapshot", "export", point, file)
		checkHash(t, file, want)
	}
}

func checkHash(t *testing.T, file, want string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if got := releasetest.Hash(content); err != nil || got != want {
		t.Errorf("the SHA-256 of %s starts with %s, want %s (%v)", file, got, want, err)
	}
}
