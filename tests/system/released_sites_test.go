package system

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedSites opens a node and a gateway of release 0.3.0, which were both killed. They have clones, bulk packs, standby disks,
// a plan with a drill, and a protected VM whose last write is in no round yet. Their files name fixed paths and a fixed port, so
// the test runs in its own mount and network namespaces.
func TestReleasedSites(t *testing.T) {
	testenv.Need(t, "ip", "nbdcopy", "qemu-system-x86_64")
	testenv.NeedRoot(t, "create namespaces")
	if harness.InHub() == nil {
		inNetwork(t, nil)
		return
	}
	const dir, nodeAddress, anyPort = "/tmp/compat3", "127.0.0.1:23802", "127.0.0.1:0"
	ctx := testContext(t, 5*time.Minute)
	t.Cleanup(func() { _ = os.Remove(dir) })
	memoryDisk(t, ctx, dir)
	unpackReleased(t, "0.3.0", "sites", dir)
	renewReleased(t, dir, "p1/certs", "p1/certs", "gw/certs")
	daemon := func(name string, args ...string) *harness.Daemon {
		args = append(args, "--admin", anyPort)
		return start(t, ctx, harness.Spec{Binary: weirBinary, Args: args, Data: filepath.Join(dir, name), Log: filepath.Join(dir, name+".log")})
	}
	checkHash := func(name, file, want string) {
		t.Helper()
		content, err := os.ReadFile(file)
		if got := fmt.Sprintf("%.8x", sha256.Sum256(content)); err != nil || got != want {
			t.Errorf("the SHA-256 of %s starts with %s, want %s (%v)", name, got, want, err)
		}
	}
	checkServed := func(d *harness.Daemon, export, want string) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "image")
		run(t, ctx, "nbdcopy", nbdURI(d, export), file)
		checkHash(export, file, want)
	}

	// The node is read before the gateway could repair it.
	node := daemon("p1", "provider", "--listen", nodeAddress, "--serve-nbd", anyPort, "--disk-places", dir+"/standby")
	testenv.Eventually(t, "the node has its plan", func() error {
		_, err := harness.Run(ctx, weirBinary, "recovery", "show", "shop", "--data", node.Data)
		return err
	})
	for point, want := range map[string]string{
		"web@first": "5c12c4b553232ead", "web@second": "19dcd9813ae5e2a1", "big@burst": "2a07fd6597cb37b8",
		"app-vda@round1": "cf5fb720b058a064", "app-vda@round2": "b5a5cdab10643383",
		"app-vdb@round1": "2fcd398024ccb91b", "app-vdb@round2": "d80aafbb0fdb668d",
	} {
		file := filepath.Join(t.TempDir(), "image")
		weir(t, ctx, node, "snapshot", "export", point, file)
		checkHash(point, file, want)
	}
	checkServed(node, "web@c2", "b58f770c495c0480")
	wants(t, weir(t, ctx, node, "recovery", "report", "shop", "--html"), "aca2b26c", "data:image/png")
	wants(t, weir(t, ctx, node, "group", "machine", "gw/main", "--point", "first", "--json"), "uefi-secure", "52:54:00:aa:bb:01")

	vm := exec.CommandContext(ctx, "qemu-system-x86_64", "-nodefaults", "-display", "none", "-S", "-m", "64", "-qmp", "unix:"+dir+"/vm/qmp,server=on,wait=off")
	for _, d := range []string{"vda", "vdb"} {
		vm.Args = append(vm.Args, "-drive", "if=none,id=drive-"+d+",file="+dir+"/vm/"+d+".qcow2", "-device", "virtio-blk-pci,id="+d+",drive=drive-"+d)
	}
	if err := vm.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = vm.Process.Kill(), vm.Wait() })
	testenv.Eventually(t, "QEMU listens", func() error { _, err := os.Stat(dir + "/vm/qmp"); return err })

	gateway := daemon("gw", "gateway", "--providers", nodeAddress, "--nbd", anyPort, "--iscsi", "off", "--log-budget", "256M", "--epoch-bytes", "20M")
	checkServed(gateway, "web", "f89b742360a93c35")
	checkServed(gateway, "web@c1", "67bc5c0f474d4fa8")
	checkServed(gateway, "big", "7c33f6f822a9d040")
	wants(t, weir(t, ctx, gateway, "snapshot", "schedule", "list"), "nightly")
	weir(t, ctx, gateway, "snapshot", "create", "app-vda@round3")
	waitDisks(t, ctx, gateway, "web", "app-vda")
	checkHash("the standby disk of web", dir+"/standby/web.raw", "f89b742360a93c35")
	checkHash("the standby disk of app-vda", dir+"/standby/app-vda.raw", "b917b895f5490b6a")
	verified(t, ctx, gateway)
	weir(t, ctx, gateway, "scrub")
}
