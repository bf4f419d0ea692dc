package system

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// While the provider is down, a stop of the gateway completes the adopted disk. The writes are still
// replicated after the next start.
//
//weir:extra
func TestStopCompletesAnAdoptedDisk(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startSite(t, ctx)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	image := filepath.Join(t.TempDir(), "lun.img")
	must(os.WriteFile(image, pattern(1, 4<<20), 0o600))
	weir(t, ctx, s.gateway, "volume", "create", "v", "--adopt", image)
	weir(t, ctx, s.gateway, "wait", "v")
	must(s.provider.Stop())

	written := pattern(7, 1<<20)
	host := dialNBD(t, s.gateway, "v")
	must(host.WriteAt(written, 0, true))
	must(host.Close())
	must(s.gateway.Stop())

	if got, err := os.ReadFile(image); !bytes.HasPrefix(got, written) {
		t.Fatalf("the disk lacks the flushed write: %v\n%s", err, s.gateway.LogTail())
	}

	restarted(t, ctx, s.provider)
	gateway := restarted(t, ctx, s.gateway)
	awaitSuccess(t, gateway, "wait", "v")
	weir(t, ctx, gateway, "verify", "v")
}
