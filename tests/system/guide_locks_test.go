package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// lockSite is a provider node and a gateway with a volume web, each with a clock that can be set.
type lockSite struct {
	*cluster
	t   *testing.T
	ctx context.Context
}

func startLockSite(t *testing.T, nodeFlags ...string) lockSite {
	c := &cluster{dir: t.TempDir(), names: []string{"p1"}, nodeFlags: nodeFlags, clocks: true}
	s := lockSite{c, t, testContext(t, 4*time.Minute)}
	s.setClocks(0)
	s.start(t, s.ctx)
	s.weir("volume", "create", "web", "32M")
	return s
}

func (s lockSite) setClocks(off time.Duration) {
	s.setClock(s.t, "p1", off)
	s.setClock(s.t, gatewayClock, off)
}

func (s lockSite) weir(args ...string) string {
	s.t.Helper()
	return run(s.t, s.ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", s.gateway.Data})...)
}

// write fills the start of web with byte b, and returns the point that contains the write.
func (s lockSite) write(b int) api.Snapshot {
	s.t.Helper()
	run(s.t, s.ctx, "qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d 0 1M", b), "nbd://"+s.gateway.Addresses.NBD+"/web")
	s.weir("wait", "web")
	return s.points()[0]
}

func (s lockSite) points() []api.Snapshot {
	s.t.Helper()
	list, err := s.nodes["p1"].Client.Snapshots(s.ctx, "main")
	if err != nil {
		s.t.Fatal(err)
	}
	return list
}

func (s lockSite) thinnedTo(most int) {
	s.t.Helper()
	testenv.Eventually(s.t, "the rule has deleted what it may", func() error {
		if n := len(s.points()); n > most {
			return fmt.Errorf("%d points", n)
		}
		return nil
	})
}

// TestGuideLocks follows locks.md. Between the steps, the gateway tries to destroy points, both
// clocks jump past the lock's expiry, and the node loses its Raft directory.
//
//weir:extra
func TestGuideLocks(t *testing.T) {
	s := startLockSite(t, "--minimum-days", "0") // the group's lock alone must keep the points
	good, node := s.write(1), s.nodes["p1"]
	r := guide.Follow(t, s.ctx, weirBinary, "locks.md", "Set a lock", "After a break-in")
	r.On("gw", s.gateway.Data)
	r.On("p1", node.Data)
	r.Replace("250G", "250M")
	r.Replace("4711", fmt.Sprint(good.Point.End))
	r.Run("--dry-run")
	r.Run("--quota")

	s.setClocks(100 * 24 * time.Hour)
	s.write(2)
	r.Aside("gw$ weir group lock main none --shorten", 8,
		"weir: not allowed: a gateway cannot change the lock of its group (run the command on a provider node)")
	r.Fails("snapshot delete", 5)
	s.weir("snapshot", "retention", "web", "--keep-last", "1", "--keep-journal", "0",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	s.weir("volume", "delete", "web", "--yes")
	s.weir("wait", "a")
	s.thinnedTo(2)
	s.weir("snapshot", "list", "web")
	s.weir("snapshot", "export", fmt.Sprint("web@", good.Point.End), filepath.Join(r.Dir, "at-gateway.img"))

	if err := errors.Join(node.Stop(), os.RemoveAll(filepath.Join(node.Data, "provider", "raft"))); err != nil {
		t.Fatal(err)
	}
	if out := run(t, s.ctx, weirBinary, "provider", "recover", "--data", node.Data, "--certs", filepath.Join(s.dir, "certs", "p1")); !strings.Contains(out, "30-day lock") {
		t.Errorf("recover says:\n%s", out)
	}

	s.nodes["p1"] = start(t, s.ctx, node.Spec)
	r.Await("snapshot list", 0)
	r.Run("snapshot export")

	for _, image := range []string{"web.img", "at-gateway.img"} {
		run(t, s.ctx, "qemu-io", "-f", "raw", "-c", "read -P 1 0 1M", filepath.Join(r.Dir, image))
	}

	r.Aside("p1$ weir group quota main 400M", 0, "group main: … of 400 MiB allowed on each provider node")
	r.Aside("p1$ weir group lock main none --shorten", 0, "group main has no lock and a quota of 400 MiB")
	if slices.ContainsFunc(s.points(), func(p api.Snapshot) bool { return !p.LockedUntil.IsZero() }) {
		t.Error("a point is locked still")
	}

	testenv.Eventually(t, "the gateway tells that the lock is gone", func() error {
		if b, err := os.ReadFile(s.gateway.Log); err != nil || !strings.Contains(string(b), "lock.shortened") {
			return errors.Join(err, errors.New("not in its log"))
		}
		return nil
	})
}

// TestGuideRetention follows retention.md. Then three hours pass, and the gateway's clock alone
// jumps many hours forwards and backwards.
//
//weir:extra
func TestGuideRetention(t *testing.T) {
	s := startLockSite(t)
	s.write(1)
	r := guide.Follow(t, s.ctx, weirBinary, "retention.md", "Set the rule of one group")
	r.On("", s.gateway.Data)
	r.Run("retention web")
	r.AwaitAside("$ weir status", 0, "…", "points reach back to 2026-12-17 23:59:59 (…)", "…")
	r.Run("--keep-hourly")
	r.Aside("$ weir snapshot retention web --keep-minutely 180", 0, "group main keeps 12 last, 180 minutely, 48 hourly, 9 daily, 4 weekly, a journal of 24 hours, and named points", "…")
	r.Aside("$ weir snapshot retention web --default --yes", 0, "group main keeps 120 last, 60 minutely, 24 hourly, 9 daily, a journal of 24 hours, and named points", "…")

	write := func(provider, gateway time.Duration) api.Snapshot {
		s.setClock(t, "p1", provider)
		s.setClock(t, gatewayClock, gateway)
		testenv.Eventually(t, "the clocks are set", func() error {
			return errors.Join(tells(s.ctx, s.nodes["p1"], provider), tells(s.ctx, s.gateway, gateway))
		})
		began := time.Now()
		p := s.write(int(gateway.Hours()) + 1)
		if at := p.Time.Add(-provider); at.Before(began.Add(-time.Minute)) || at.After(time.Now().Add(time.Minute)) {
			t.Errorf("with the gateway %v ahead of the provider a point is off by %v", gateway-provider, at.Sub(began))
		}
		return p
	}

	var hourly []api.Snapshot
	for h := time.Hour; h <= 3*time.Hour; h += time.Hour {
		hourly = append(hourly, write(h, h))
	}

	for _, h := range []time.Duration{5, 10, 11, 12, 13, 31, 3, 2, 1} {
		write(9*time.Hour, h*time.Hour)
	}

	weir(t, s.ctx, s.nodes["p1"], "snapshot", "retention", "web", "--keep-last", "1", "--keep-hourly", "5",
		"--keep-minutely", "0", "--keep-daily", "0", "--keep-journal", "0", "--yes")
	s.thinnedTo(5 + 1) // the minimum retention has locked the first point

	for _, want := range hourly {
		if !slices.ContainsFunc(s.points(), func(p api.Snapshot) bool { return p.Number == want.Number }) {
			t.Errorf("the point of %v is gone", want.Time)
		}
	}
}
