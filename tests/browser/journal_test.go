package browser

import (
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

// The chart of the journal leads to the second before an encryption, whose point is then assembled
// and cloned.
//
//weir:extra
func TestFindTheMoment(t *testing.T) {
	need(t, "qemu-img")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	d := start(t, ctx, "up", "up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--volume", "v:8M")
	weir := func(args ...string) string {
		out, err := harness.Run(ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", d.Data})...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	host, err := client.Dial(d.Addresses.NBD, "v")
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()

	content, random := make([]byte, 4<<20), rand.NewChaCha8([32]byte{3})

	// write changes the first bytes of each of some blocks, and returns when the second of their
	// commit is over.
	write := func(blocks, bytes int) time.Time {
		for i := range blocks {
			_, _ = random.Read(content[i<<12:][:bytes])
		}
		if err := errors.Join(host.WriteAt(content[:blocks<<12], 0, false), host.Flush()); err != nil {
			t.Fatal(err)
		}
		weir("wait", "v")
		second := time.Now().Truncate(time.Second)
		time.Sleep(time.Until(second.Add(time.Second)))
		return second
	}

	write(64, 4096)
	weir("snapshot", "retention", "v", "--keep-last", "2", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	write(64, 1000)
	good := write(64, 8)
	image := filepath.Join(t.TempDir(), "good")
	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}

	write(1024, 4096)
	write(32, 8)
	write(32, 8)

	testenv.Until(t, "the status shows the journal, and only the journal has the good point", func() bool {
		return strings.Contains(weir("status", "--json"), "journal_since") && strings.Count(weir("snapshot", "list", "--json"), `"kept_by"`) <= 2
	})

	playWith(t, ctx, "journal", map[string]any{
		"base":  "http://" + d.Addresses.Admin,
		"setup": setupURL(t, d),
		"good":  good.Unix(),
		"image": image,
		"nbd":   d.Addresses.NBD,
		"weir":  weirBinary,
		"data":  d.Data,
	}, nil)
}
