package system

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestMendedBySchedule runs scheduled scrubs on a single provider. The gateway learns of the
// damage, repairs it automatically and reports it.
func TestMendedBySchedule(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "100ms", "--scrub-every", "1s")
	d := start(t, ctx, spec)
	stays := pattern(21, 256<<10)
	write(t, d, stays, 1<<20)
	weir(t, ctx, d, "snapshot", "create", "v@old")
	waitDisks(t, ctx, d, "v")

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	flip(t, filepath.Join(spec.Data, "provider", "replica", "store"), "*.pack", stays[:2048])
	d = start(t, ctx, spec)
	old := dialNBD(t, d, "v@old")
	defer func() { _ = old.Close() }()

	got := make([]byte, len(stays))
	testenv.Eventually(t, "the damage is mended", func() error { return old.ReadAt(got, 1<<20) })
	if !bytes.Equal(got, stays) {
		t.Error("other content is read than was written")
	}

	testenv.Eventually(t, "it is told", func() error {
		log, err := os.ReadFile(spec.Log)
		if err == nil && !bytes.Contains(log, []byte("event=scrub.mended")) {
			err = errors.New("no event scrub.mended")
		}
		return err
	})

	verified(t, ctx, d)
}

// A single provider has damaged packs. A scrub repairs the head's data from the gateway, and
// reports by point and range the data that only an older point had (guarantee G9).
func TestMendedFromGateway(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "100ms")
	d := start(t, ctx, spec)
	stays, goes := pattern(11, 256<<10), pattern(12, 64<<10)
	write(t, d, stays, 1<<20)
	write(t, d, goes, 8<<20)
	weir(t, ctx, d, "snapshot", "create", "v@old")
	write(t, d, pattern(13, 64<<10), 8<<20)
	waitDisks(t, ctx, d, "v")

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	store := filepath.Join(spec.Data, "provider", "replica", "store")
	for _, what := range [][]byte{stays[:2048], stays[130<<10 : 132<<10], goes[8192:10240]} {
		flip(t, store, "*.pack", what)
	}

	d = start(t, ctx, spec)
	old := dialNBD(t, d, "v@old")
	defer func() { _ = old.Close() }()

	got := make([]byte, len(stays))
	if err := old.ReadAt(got, 1<<20); err == nil {
		t.Fatal("damaged content is read")
	}

	scrub := func() api.ScrubNode {
		t.Helper()
		r, err := d.Client.Scrub(ctx, 0, nil)
		if err != nil || len(r.Nodes) != 1 {
			t.Fatalf("%v: %+v", err, r)
		}
		return r.Nodes[0]
	}

	n := scrub()
	if n.Mended < 8192 || len(n.Damages) == 0 {
		t.Fatalf("scrub: %+v", n)
	}
	if err := old.ReadAt(got, 1<<20); err != nil || !bytes.Equal(got, stays) {
		t.Errorf("what the head has is not mended at the older point: %v", err)
	}

	for _, x := range n.Damages {
		if x.Volume != "v" || len(x.Points) == 0 || x.Range.Off < 8<<20 || x.Range.Off+x.Range.Len > 8<<20+64<<10 {
			t.Errorf("named as gone: %+v", x)
		}
	}

	verified(t, ctx, d)
	if again := scrub(); again.Mended != 0 || len(again.Damages) != len(n.Damages) {
		t.Errorf("a second scrub: %+v", again)
	}
}
