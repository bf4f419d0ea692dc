package system

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFailback migrates a volume to a disk, writes to the disk without Weir, serves it from a
// second gateway, and fails back to the first. Only differences are transferred in each direction,
// and a block that was corrupted at the source meanwhile is detected.
//
//weir:extra
func TestFailback(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	s := startSite(t, ctx, "--volume", "v:64M")
	first, disk := s.gateway, filepath.Join(s.dir, "v.img")
	content := pattern(1, 48<<20)
	for off := 0; off < len(content); off += 4 << 20 {
		write(t, first, content[off:off+4<<20], int64(off))
	}

	weir(t, ctx, first, "disk", "add", "v", "raw", disk, "--node", "p1")
	waitDisks(t, ctx, first, "v")

	testenv.Eventually(t, "the base holds everything", func() error {
		st, err := os.Stat(baseOf(t, first))
		if err == nil && st.Sys().(*syscall.Stat_t).Blocks*512 < int64(len(content)) {
			err = errors.New("not yet")
		}
		return err
	})

	weir(t, ctx, first, "migrate", "start")
	weir(t, ctx, first, "migrate", "cutover")

	change := func(seed uint64, off int) []byte {
		p := pattern(seed, 1<<20)
		copy(content[off:], p)
		return p
	}

	writeFile(t, disk, change(2, 5<<20), 5<<20) // the server runs on the disk
	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	declined(t, ctx, second, 2, "group", "restore", "--from", "gw1/main", "--disk", "v="+filepath.Join(second.Data, "x"))
	before := travelled(t, ctx, second)
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main", "--disk", "v="+disk)
	reads(t, second, content[5<<20:6<<20], 5<<20)
	weir(t, ctx, second, "wait", "v")

	if sent := travelled(t, ctx, second) - before; sent > 8<<20 {
		t.Errorf("%.0f bytes travelled for 1 MiB that differed", sent)
	}

	verified(t, ctx, second)

	write(t, second, change(3, 20<<20), 20<<20)
	refusesWrites(t, first)
	weir(t, ctx, second, "migrate", "start", "--handover")

	var m api.Migration
	if err := json.Unmarshal([]byte(weir(t, ctx, second, "migrate", "cutover", "--json")), &m); err != nil {
		t.Fatal(err)
	}
	if m.State != "done" || !m.Handover {
		t.Errorf("the handover is %+v", m)
	}

	refusesWrites(t, second)
	rot(t, first, 30<<20)
	weir(t, ctx, s.provider, "failback", "v")
	weir(t, ctx, first, "failback", "v", "--yes")
	told := logged(t, s, "gw1", "was filled from point")
	t.Logf("handed over in %.2f s; %s", m.Downtime, told)

	if !strings.Contains(told, ": 2052 KiB were fetched") { // two changes and the corrupted block
		t.Errorf("the way back: %s", told)
	}

	for off := 0; off < len(content); off += 4 << 20 {
		reads(t, first, content[off:off+4<<20], int64(off))
	}

	write(t, first, pattern(4, 1<<20), 0)
	weir(t, ctx, first, "wait", "v")
	verified(t, ctx, first)
}

func writeFile(t *testing.T, path string, p []byte, off int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(p, off); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// baseOf returns the path of the base file of a gateway's only volume.
func baseOf(t *testing.T, d *harness.Daemon) string {
	t.Helper()
	bases, err := filepath.Glob(filepath.Join(d.Data, "groups", "main", "base-*.raw"))
	if err != nil || len(bases) != 1 {
		t.Fatalf("bases %v, %v", bases, err)
	}
	return bases[0]
}

// rot corrupts one byte of the base file.
func rot(t *testing.T, d *harness.Daemon, off int64) {
	t.Helper()
	f, err := os.OpenFile(baseOf(t, d), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	p := make([]byte, 1)
	if _, err := f.ReadAt(p, off); err != nil {
		t.Fatal(err)
	}

	p[0] ^= 1
	if _, err := f.WriteAt(p, off); err != nil {
		t.Fatal(err)
	}
}

// travelled returns the bytes transferred between a gateway and the cluster in both directions.
func travelled(t *testing.T, ctx context.Context, d *harness.Daemon) float64 {
	t.Helper()
	total := 0.0
	for _, direction := range []string{"sent", "received"} {
		n, err := d.Metric(ctx, "weir_wire_bytes_total", map[string]string{"direction": direction})
		if err != nil {
			t.Fatal(err)
		}
		total += n
	}
	return total
}

// logged returns the last line of a daemon's log that contains text.
func logged(t *testing.T, s *site, name, text string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, name+".log"))
	if err != nil {
		t.Fatal(err)
	}

	found := ""
	for line := range strings.Lines(string(b)) {
		if strings.Contains(line, text) {
			found = line
		}
	}

	return found
}
