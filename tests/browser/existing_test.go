package browser

import (
	"context"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The form for a volume adopts an image and imports an NBD export. It refuses the image that the
// NBD server has open.
//
//weir:extra
func TestExistingDisks(t *testing.T) {
	need(t, "qemu-img", "qemu-nbd")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	d := start(t, ctx, "up", "up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--disk-places", t.TempDir())
	facts := map[string]any{"base": "http://" + d.Addresses.Admin, "setup": setupURL(t, d), "nbd": d.Addresses.NBD}
	content := make([]byte, 24<<20)
	_, _ = rand.NewChaCha8([32]byte{2}).Read(content)

	dir := t.TempDir()
	for _, name := range []string{"original", "image", "busy"} {
		facts[name] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	facts["export"] = serveNBD(t, filepath.Join(dir, "busy"))
	limit := func(rate string) {
		if _, err := harness.Run(ctx, weirBinary, "group", "limit", rate, "old", "--data", d.Data); err != nil {
			t.Error(err)
		}
	}

	// The form uses an empty group that has the name of the volume.
	if _, err := harness.Run(ctx, weirBinary, "group", "create", "old", "--data", d.Data); err != nil {
		t.Fatal(err)
	}

	limit("512kbit") // the first sync takes more than six minutes
	playWith(t, ctx, "existing", facts, map[string]func(){"lift the limit": func() { limit("unlimited") }})
}

// serveNBD exports a raw image under the name disk until the test ends, and returns the address.
func serveNBD(t *testing.T, image string) string {
	address := testenv.Address(t)
	host, port, _ := net.SplitHostPort(address)
	server := exec.CommandContext(t.Context(), "qemu-nbd", "--persistent", "--shared=0", "-f", "raw", "-x", "disk", "-b", host, "-p", port, image)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test kills it

	testenv.Eventually(t, "qemu-nbd has opened the image", func() error {
		_, err := harness.Run(t.Context(), "qemu-img", "info", "nbd://"+address+"/disk")
		return err
	})

	return address
}
