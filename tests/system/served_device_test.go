package system

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// A block device that is larger than its volume and has old data is erased. It serves the volume
// after a failover, and is its standby disk again after the failback.
//
//weir:full-only
func TestFailbackKeepsABlockDevice(t *testing.T) {
	testenv.Need(t, "losetup", "qemu-io")
	ctx := testContext(t, 3*time.Minute)
	file := filepath.Join(t.TempDir(), "device")
	if err := os.WriteFile(file, pattern(1, 12<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	device, err := harness.OpenLoop(ctx, file)
	if err != nil {
		testenv.Missing(t, "needs a loop device")
	}
	defer device.Close()

	s := startSite(t, ctx)
	s.provider = restartWith(t, ctx, s.provider, "--disk-places", device.Name())
	standby := s.startGateway(t, ctx, "gw2")
	write := func(at *harness.Daemon, extent string) {
		run(t, ctx, "qemu-io", "-f", "raw", "-c", "write -P 7 "+extent, nbdURI(at, "v"))
		weir(t, ctx, at, "wait", "v")
	}

	weir(t, ctx, s.gateway, "volume", "create", "v", "8M")
	awaitSuccess(t, s.gateway, "disk", "add", "v", "block", device.Name(), "--policy", "erase")
	write(s.gateway, "0 1M")

	awaitSuccess(t, s.provider, "failover", "gw1/main", "--serve", "--gateway", "gw2", "--force")
	write(standby, "1M 1M")
	weir(t, ctx, standby, "verify", "v")
	awaitSuccess(t, s.provider, "failback", "v")
	authorizeFailback(t, s.provider, s.gateway.Data)
	awaitFailbackRun(t, s.provider, "is done", hasStage(api.StageDone))
	write(s.gateway, "2M 1M")
	weir(t, ctx, s.gateway, "migrate", "start")
	weir(t, ctx, s.gateway, "migrate", "cutover")

	want := append(bytes.Repeat([]byte{7}, 3<<20), make([]byte, 5<<20)...)
	if got, err := os.ReadFile(file); !bytes.HasPrefix(got, want) {
		t.Errorf("the device lacks the volume's content: %v", err)
	}
}
