package browser

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// A file is rewritten and then deleted on a busy volume. When only the journal has its last version,
// that comes back from its path alone.
//
//weir:extra
func TestLostFile(t *testing.T) {
	need(t, "mkfs.ext4", "debugfs")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	// The clock jumps between the changes of the file, so that they are separate losses.
	clock := filepath.Join(t.TempDir(), "clock")
	testenv.SetClock(t, clock, -6*time.Minute)
	t.Setenv("WEIR_TEST_CLOCK", clock)

	d := start(t, ctx, "up", "up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--volume", "files:17M")
	run := func(args ...string) string {
		out, err := harness.Run(ctx, args...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	weir := func(args ...string) string {
		return run(slices.Concat([]string{weirBinary}, args, []string{"--data", d.Data})...)
	}

	host, err := client.Dial(d.Addresses.NBD, "files")
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()

	const block, imageSize = 4096, 16 << 20
	image := filepath.Join(t.TempDir(), "image")
	sent := make([]byte, imageSize)
	random := rand.NewChaCha8([32]byte{4})

	// work sends the changes of the image for some seconds, and keeps the volume busy behind it.
	work := func(seconds int) {
		content, err := os.ReadFile(image)
		if err != nil {
			t.Fatal(err)
		}

		for off := 0; off < imageSize; off += block {
			if changed := content[off:][:block]; !bytes.Equal(changed, sent[off:][:block]) {
				err = errors.Join(err, host.WriteAt(changed, int64(off), false))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		sent = content

		noise := make([]byte, block)
		for range seconds {
			_, _ = random.Read(noise)
			if err := host.WriteAt(noise, imageSize, true); err != nil {
				t.Fatal(err)
			}
			weir("wait", "files")
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		}
	}

	// create writes a file with new content into the image, and returns the path of a copy.
	create := func(path string) string {
		content := make([]byte, 50_000)
		_, _ = random.Read(content)
		source := filepath.Join(t.TempDir(), "content")
		if err := os.WriteFile(source, content, 0o600); err != nil {
			t.Fatal(err)
		}
		run("debugfs", "-w", "-R", "write "+source+" "+path, image)
		return source
	}
	remove := func(path string) { run("debugfs", "-w", "-R", "rm "+path, image) }

	run("mkfs.ext4", "-q", image, "16M")
	run("debugfs", "-w", "-R", "mkdir /docs", image)
	first := create("/docs/contract.pdf")
	other := create("/docs/offer.pdf")
	work(1)
	weir("snapshot", "create", "files@monday")
	weir("snapshot", "retention", "files", "--keep-last", "2", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	testenv.SetClock(t, clock, -3*time.Minute)
	work(2)

	remove("/docs/contract.pdf")
	lost := create("/docs/contract.pdf")
	work(2)
	testenv.SetClock(t, clock, 0)
	work(2)

	remove("/docs/contract.pdf")
	work(4)

	// expire returns when only the snapshot, the two newest points and the assembled ones are stored.
	assembled := 0
	expire := func() {
		testenv.Until(t, "retention has deleted the older points", func() bool {
			stored := strings.Count(weir("snapshot", "list", "--json"), `"kept_by"`)
			return stored <= 3+assembled && strings.Contains(weir("status", "--json"), "journal_since")
		})
	}
	expire()

	// Before each of these actions, the scenario has had one more point assembled. The search
	// further back adds another.
	assembled++
	facts := map[string]any{"base": "http://" + d.Addresses.Admin, "setup": setupURL(t, d), "first": first, "lost": lost, "other": other}
	playWith(t, ctx, "lostfile", facts, map[string]func(){"write until the open point has expired": func() {
		assembled++
		work(4)
		expire()
	}})
}
