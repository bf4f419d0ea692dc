package system

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFailbackFollows fails a volume back through the REST API while its current gateway receives
// continuous writes. Old local content is reused if its hash matches, parts changed outside Weir
// are detected and fetched, and little else is transferred. A kill -9 during the failback does no
// harm, and every write that the other gateway acknowledged arrives.
//
//weir:full-only
func TestFailbackFollows(t *testing.T) {
	ctx := testContext(t, 6*time.Minute)
	s := startSite(t, ctx, "--volume", "v:320M", "--volume", "w:16M")
	first := s.gateway
	const at = 256 << 20 // beyond the range that the writer uses
	content := pattern(1, 48<<20)
	for off := 0; off < len(content); off += 4 << 20 {
		write(t, first, content[off:off+4<<20], int64(at+off))
	}

	in := calls.ToGroup[api.FailbackStart]{Group: api.DefaultGroup}
	if _, err := client.Do(ctx, first.Client, calls.StartFailback, in); !errors.Is(err, api.ErrConflict) {
		t.Fatalf("a failback at the gateway that has the group: %v, want a conflict", err)
	}

	weir(t, ctx, first, "wait", "v")
	weir(t, ctx, first, "migrate", "start", "--handover")
	weir(t, ctx, first, "migrate", "cutover")
	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	scribble := behindTheBack(t, ctx, first, at)
	change := pattern(9, 1<<20)
	copy(content[8<<20:], change)
	write(t, second, change, at+8<<20)
	weir(t, ctx, second, "wait", "v")

	before := travelled(t, ctx, first)
	startDirectFailback(t, ctx, first)
	f := failbackAfter(t, ctx, first, 1)
	cost := travelled(t, ctx, first) - before
	t.Logf("the first round: %+v; %.0f bytes on the wire for %d that differed", f, cost, scribble+len(change))

	if want := int64(scribble + len(change)); f.Fetched != want || f.Near != int64(len(content))-want {
		t.Errorf("%d bytes were fetched and %d found here, want %d and the others", f.Fetched, f.Near, want)
	}
	if leaves := float64(336 << 20 / 4096 * 8); cost > 1.1*float64(f.Fetched)+leaves+512<<10 {
		t.Errorf("%.0f bytes travelled", cost)
	}

	w := startWriter(t, second)
	w.goesOn(t, ctx)
	failbackAfter(t, ctx, first, f.Rounds+2)
	refusesWrites(t, first)

	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}

	first = restarted(t, ctx, first)
	weir(t, ctx, first, "session", "forget", "v") // the kill may have preceded the last logout
	failbackAfter(t, ctx, first, 1)               // the failback resumes by itself
	w.goesOn(t, ctx)

	hook(t, first, "returned", "touch "+filepath.Join(first.Data, "is-back"))
	last, downtime := handBack(t, ctx, second, first)
	acked := w.end(t)
	t.Logf("%d writes were acknowledged; %s from the beginning of the handover; last seen %+v", acked, downtime, last)
	holdsWrites(t, first, acked)

	for off := 0; off < len(content); off += 4 << 20 {
		reads(t, first, content[off:off+4<<20], int64(at+off))
	}

	refusesWrites(t, second)
	write(t, first, pattern(4, 1<<20), at)
	weir(t, ctx, first, "wait", "v")
	verified(t, ctx, first)

	testenv.Eventually(t, "the hook runs", func() error {
		_, err := os.Stat(filepath.Join(first.Data, "is-back"))
		return err
	})

	if f, err := first.Client.Failback(ctx, api.DefaultGroup); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the failback has not ended: %+v, %v", f, err)
	}
}

// TestFailbackIsStopped cancels a direct failback, then fails back from a gateway that no longer
// runs.
//
//weir:extra
func TestFailbackIsStopped(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:64M")
	first := s.gateway
	write(t, first, pattern(1, 1<<20), 0)
	weir(t, ctx, first, "wait", "v")
	weir(t, ctx, first, "migrate", "start", "--handover")
	weir(t, ctx, first, "migrate", "cutover")
	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	write(t, second, pattern(2, 1<<20), 0)
	weir(t, ctx, second, "wait", "v")
	startDirectFailback(t, ctx, first)
	failbackAfter(t, ctx, first, 1)
	weir(t, ctx, first, "failback", "v", "--status")
	weir(t, ctx, first, "failback", "v", "--cancel")
	declined(t, ctx, first, 4, "failback", "v", "--status")

	if _, err := os.Stat(filepath.Join(first.Data, "groups", "main.restoring")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("what was filled is left: %v", err)
	}

	reads(t, first, pattern(1, 1<<20), 0)
	refusesWrites(t, first)
	write(t, second, pattern(3, 1<<20), 0)
	weir(t, ctx, second, "wait", "v")

	if err := second.Kill(); err != nil {
		t.Fatal(err)
	}

	awaitSuccess(t, first, "failback", "v", "--lost", "--dry-run") // refused until the gateway counts as lost
	weir(t, ctx, first, "failback", "v", "--lost", "--yes")
	reads(t, first, pattern(3, 1<<20), 0)
	write(t, first, pattern(4, 1<<20), 0)
}

// behindTheBack modifies the base of volume v outside Weir, as mounting it would. It returns the
// size of the non-zero blocks that it changed.
func behindTheBack(t *testing.T, ctx context.Context, d *harness.Daemon, at int64) int {
	t.Helper()
	base := ""
	testenv.Eventually(t, "the base holds everything", func() error {
		bases, err := filepath.Glob(filepath.Join(d.Data, "groups", "main", "base-*.raw"))
		for _, b := range bases {
			if st, serr := os.Stat(b); serr == nil && st.Size() == 320<<20 {
				base = b
			}
		}

		if err != nil || base == "" {
			return fmt.Errorf("bases %v, %v", bases, err)
		}

		p, want := make([]byte, 4096), pattern(1, 48<<20)
		f, err := os.Open(base)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()

		for off := int64(0); off < int64(len(want)); off += 4096 {
			if _, err := f.ReadAt(p, at+off); err != nil || string(p) != string(want[off:off+4096]) {
				return fmt.Errorf("not yet at %d (%v)", off, err)
			}
		}

		return nil
	})

	writeFile(t, base, pattern(77, 300<<10), at+20<<20)
	writeFile(t, base, []byte("x"), at+40<<20)
	writeFile(t, base, pattern(78, 1<<20), 1<<20) // the volume is zero here: this must be erased without a fetch
	return 300<<10 + 4096
}

// startDirectFailback starts a direct failback of the group main through the REST API. The gateway then
// keeps itself up to date, and takes the group when it is handed over.
func startDirectFailback(t *testing.T, ctx context.Context, d *harness.Daemon) {
	t.Helper()
	in := calls.ToGroup[api.FailbackStart]{Group: api.DefaultGroup}
	if _, err := client.Do(ctx, d.Client, calls.StartFailback, in); err != nil {
		t.Fatal(err)
	}
}

// handBack completes a failback that startDirectFailback has started. Unlike weir failback, the
// handover does not wait for the hosts at away to detach. It returns the last state of the failback,
// and the time from the start of the handover until home replicates the group.
func handBack(t *testing.T, ctx context.Context, away, home *harness.Daemon) (api.Failback, time.Duration) {
	t.Helper()
	before, err := home.Client.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}

	failback, err := workflow.JoinFailback(home.Client, before, api.DefaultGroup)
	if err != nil {
		t.Fatal(err)
	}

	last := failbackAfter(t, ctx, home, 1)
	began := time.Now()
	weir(t, ctx, away, "migrate", "start", "--handover")
	weir(t, ctx, away, "migrate", "cutover")
	if _, err := failback.Wait(ctx, func(workflow.Stage) {}); err != nil {
		t.Fatal(err)
	}

	return last, time.Since(began)
}

// failbackAfter waits until a gateway's failback has completed the given number of rounds, and
// returns its status.
func failbackAfter(t *testing.T, ctx context.Context, d *harness.Daemon, rounds int) (f api.Failback) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d rounds of the failback", rounds), func() (err error) {
		f, err = d.Client.Failback(ctx, api.DefaultGroup)
		if err != nil {
			return err
		}
		if f.Rounds < rounds || f.State != api.FailbackFollowing {
			return fmt.Errorf("it is %+v", f)
		}
		return nil
	})

	return f
}

// restarted restarts a daemon that has exited.
func restarted(t *testing.T, ctx context.Context, d *harness.Daemon) *harness.Daemon {
	t.Helper()
	next, err := d.Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, next) })
	return next
}

// holdsWrites checks that each block of the volume holds its newest acknowledged write.
func holdsWrites(t *testing.T, d *harness.Daemon, acked uint64) {
	t.Helper()
	c, err := nbdclient.Dial(d.Addresses.NBD, printedExport(d, "v"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	const blocks = 256 << 20 / writerBlock
	p := make([]byte, writerBlock)
	for i := range min(acked, blocks) {
		if err := c.ReadAt(p, int64(i)*writerBlock); err != nil {
			t.Fatal(err)
		}
		if got, want := binary.LittleEndian.Uint64(p), i+(acked-1-i)/blocks*blocks+1; got != want {
			t.Fatalf("block %d holds write %d, want %d of %d acknowledged", i, got, want, acked)
		}
	}
}
