package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/remote"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp/numbered"
	"github.com/weirstor/weir/tests/testenv"
)

// roundSite is a provider node that keeps every point, and a gateway that holds the copy of a
// simulated machine "web".
type roundSite struct {
	t        *testing.T
	ctx      context.Context
	c        *cluster
	address  string // of the node
	node, gw *harness.Daemon
	standby  string
	checked  map[uint64]uint64 // the number of writes in each point that was checked
}

func startRoundSite(t *testing.T, ctx context.Context, flags ...string) *roundSite {
	t.Helper()
	s := &roundSite{
		t:       t,
		ctx:     ctx,
		c:       &cluster{dir: t.TempDir()},
		address: testenv.Address(t),
		standby: t.TempDir(),
		checked: map[uint64]uint64{},
	}

	run(t, ctx, weirBinary, "cluster", "init", "--out", filepath.Join(s.c.dir, "certs"), "--nodes", "p1", "--gateways", "gw1,gw2")
	s.node = start(t, ctx, s.c.spec("p1", []string{"provider", "--listen", s.address, "--certs", filepath.Join(s.c.dir, "certs", "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--replicas", "1", "--keep-last", "-1"}))
	s.startGateway("gw1", flags...)
	return s
}

func (s *roundSite) startGateway(name string, flags ...string) {
	s.gw = start(s.t, s.ctx, s.c.spec(name, append([]string{"gateway", "--providers", s.address, "--certs", filepath.Join(s.c.dir, "certs", name),
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", testenv.Address(s.t), "--epoch", "100ms"}, flags...)))
}

func (s *roundSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *roundSite) weir(args ...string) string {
	s.t.Helper()
	return weir(s.t, s.ctx, s.gw, args...)
}

// refused runs a command that must fail with a conflict whose message contains text.
func (s *roundSite) refused(text string, args ...string) {
	s.t.Helper()
	if out, err := harness.Run(s.ctx, slices.Concat([]string{weirBinary}, args, []string{"--admin", s.gw.Addresses.Admin})...); err == nil || !strings.Contains(out+err.Error(), text) {
		s.t.Errorf("weir %s: %v, %q; want a refusal with %q", strings.Join(args, " "), err, out, text)
	}
}

// await returns the machine's status once it meets a condition.
func (s *roundSite) await(state string, reached func(api.Protection) bool) (p api.Protection) {
	s.t.Helper()
	testenv.Eventually(s.t, state, func() (err error) {
		if p, err = client.Do(s.ctx, s.gw.Client, calls.GetProtection, calls.OfMachine{Machine: "web"}); err == nil && !reached(p) {
			err = fmt.Errorf("%+v", p)
		}
		return err
	})
	testenv.Progress(s.t, "%s", state)
	return p
}

// awaitNewPoint waits for a recovery point that shows a moment after the call.
func (s *roundSite) awaitNewPoint(after string) api.Protection {
	s.t.Helper()
	now := time.Now()
	return s.await("a new point after "+after, func(p api.Protection) bool { return p.Point != nil && p.Point.Time.After(now) })
}

// awaitEpoch waits until the gateway has ended an epoch in the middle of the open round.
func (s *roundSite) awaitEpoch() {
	s.t.Helper()
	testenv.Eventually(s.t, "the epoch ends", func() error {
		st, err := s.gw.Client.Status(s.ctx)
		if g, _ := st.Group("web"); err == nil && g.Pending.ActiveBytes > 0 {
			err = fmt.Errorf("%+v", g.Pending)
		}
		return err
	})
}

// writesIn returns the number of writes in a point, which must show one moment.
func (s *roundSite) writesIn(point string) (n uint64) {
	s.t.Helper()
	var disks []io.ReaderAt
	for _, volume := range []string{"web-a", "web-b"} {
		testenv.Eventually(s.t, "the point can be read", func() error {
			r, err := s.gw.Client.PointContent(s.ctx, "web", point, volume, 0, simulatedLayout.Bytes())
			if err != nil {
				return err
			}
			defer func() { _ = r.Close() }()
			content, err := io.ReadAll(r)
			if err == nil {
				disks = append(disks, bytes.NewReader(content))
			}
			return err
		})
	}

	n, err := numbered.Check(simulatedLayout, disks...)
	if err != nil {
		s.t.Fatalf("point %s: %v", point, err)
	}
	return n
}

// checkPoints checks every point that the gateway lists, and returns the number of writes in the
// newest.
func (s *roundSite) checkPoints() (newest uint64) {
	s.t.Helper()
	points, err := s.gw.Client.Snapshots(s.ctx, "web")
	s.must(err)

	for _, p := range slices.Backward(points) {
		if _, done := s.checked[p.Number]; !done && len(p.Volumes) > 0 {
			s.checked[p.Number] = s.writesIn(fmt.Sprint(p.Point.End))
		}
		if s.checked[p.Number] < newest {
			s.t.Fatalf("point %d has %d writes, and an earlier one %d", p.Point.End, s.checked[p.Number], newest)
		}
		newest = s.checked[p.Number]
	}

	return newest
}

// writesOnStandby returns the number of writes on the standby disks, which must show one moment.
func (s *roundSite) writesOnStandby() uint64 {
	s.t.Helper()
	a, errA := os.ReadFile(filepath.Join(s.standby, "web-a.raw"))
	b, errB := os.ReadFile(filepath.Join(s.standby, "web-b.raw"))
	s.must(errors.Join(errA, errB))
	n, err := numbered.Check(simulatedLayout, bytes.NewReader(a), bytes.NewReader(b))
	if err != nil {
		s.t.Fatalf("the standby disks: %v", err)
	}
	return n
}

// checkOpenRound checks, while a round is open, that the points and the standby disks show the last
// sealed round and nothing later.
func (s *roundSite) checkOpenRound(m *simulatedMachine) {
	s.t.Helper()
	s.awaitEpoch()
	p := s.await("the last sealed round is committed", func(p api.Protection) bool { return p.Point != nil && p.Point.End >= p.Last.End })
	for _, volume := range []string{"web-a", "web-b"} {
		_, err := s.gw.Client.Wait(s.ctx, volume, 0, nil)
		s.must(err)
	}
	if n, standby := s.checkPoints(), s.writesOnStandby(); n != standby || n >= m.writer.Done() || !p.Point.Time.Equal(p.Last.Moment) {
		s.t.Fatalf("the newest point has %d writes, the standby disks %d, and the open round %d: %+v", n, standby, m.writer.Done(), p)
	}
}

// protect starts to protect m with standby disks.
func (s *roundSite) protect(m *simulatedMachine, reuse bool) (c *client.Client, wait func() error, kill func()) {
	s.t.Helper()
	c = protectorClient(s.t, s.ctx, s.gw)
	s.must(startProtection(s.ctx, c, reuse))
	s.weir("protect", "standby", "web", s.standby)
	wait, kill = m.run(s.t, s.ctx, c)
	return c, wait, kill
}

func (s *roundSite) awaitStandby() {
	s.t.Helper()
	s.await("the standby disks are ready", func(p api.Protection) bool { return p.StandbyState == api.StandbyDisksReady })
}

// Faults in the middle of rounds never lead to a point or a standby disk that mixes two moments,
// and do not cost a comparison.
//
//weir:extra
func TestRoundsUnderFaults(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	s, m := startRoundSite(t, ctx), newSimulatedMachine("first", 1<<20)
	firstCopy := m.pauseRound(anyRound)
	c, wait, kill := s.protect(m, false)

	firstCopy(t, ctx, func() error {
		testenv.Until(t, "a step of the first copy is committed", func() bool {
			st, _ := s.gw.Client.Status(ctx)
			g, _ := st.Group("web")
			return g.Committed.End > 0 && g.Recovery.State != api.RecoveryNotNeeded && g.Protection.State == api.ProtectionFirstCopy && g.Protection.Point == nil
		})
		if points, err := s.gw.Client.Snapshots(ctx, "web"); err != nil || len(points) > 0 {
			t.Errorf("during the first copy, the points are %+v, %v", points, err)
		}
		s.refused("first copy is not complete", "snapshot", "create", "web-a@early")
		return nil
	})

	s.awaitStandby()

	restart := func(d **harness.Daemon) {
		s.must((*d).Kill())
		*d = start(t, ctx, (*d).Spec)
	}

	faults := []struct {
		name   string
		inject func() error
	}{
		{"an abort", func() error { return errors.New("the scratch disk is full") }},
		{"a crash of the gateway", func() error { restart(&s.gw); s.checkOpenRound(m); return nil }},
		{"a crash of the node", func() error { restart(&s.node); s.checkOpenRound(m); return nil }},
		{"an end of the protector", func() error { kill(); return nil }},
	}

	for _, f := range faults {
		m.inRound(t, ctx, func() error {
			s.checkOpenRound(m)
			return f.inject()
		})
		if f.name != "an end of the protector" {
			s.awaitNewPoint(f.name)
		}
	}

	_ = wait()
	checkLease(s, remote.Target{Client: c}, m)
	wait, _ = m.run(t, ctx, c)
	s.awaitNewPoint("an expired lease")

	m.locked(func() {
		if m.compared != 2 {
			t.Errorf("%d disks were compared, but only the first copy had to", m.compared)
		}
	})

	var comparing func(*testing.T, context.Context, func() error)
	m.inRound(t, ctx, func() error {
		m.locked(func() { clear(m.rounds) })
		comparing = m.pauseRound(anyRound)
		return nil
	})

	comparing(t, ctx, func() error {
		s.await("lost tracking is reported", func(p api.Protection) bool {
			return p.State == api.ProtectionComparing && strings.Contains(p.Reason, "the machine was restarted")
		})
		s.checkOpenRound(m)
		return nil
	})

	s.weir("snapshot", "create", "web-a@before")
	s.weir("verify", "web-a")
	if conn, err := nbdclient.Dial(s.gw.Addresses.NBD, "web-a"); err == nil {
		_ = conn.Close()
		t.Error("a host could attach the copy")
	}

	s.refused("copy of a protected machine", "volume", "resize", "web-a", "4M")
	s.refused("copy of a protected machine", "volume", "create", "extra", "4M", "--group", "web")
	s.refused("weir protect stop web", "group", "delete", "web", "--yes")

	// Only the REST API can ask to revert the copy, because weir restore restores the machine.
	_, err := s.gw.Client.Revert(ctx, "web", api.RevertRequest{Volume: "web-a", Point: "before", Yes: true}, nil)
	if err == nil || !strings.Contains(err.Error(), "copy of a protected machine") {
		t.Errorf("the revert of the copy: %v, want a refusal", err)
	}

	checkDiskChanges(s, m)

	m.inRound(t, ctx, func() error {
		s.checkOpenRound(m)
		t.Log(s.weir("protect", "show", "web"), s.weir("status"))
		go func() { _, _ = client.Do(ctx, c, calls.StopProtection, calls.OfMachine{Machine: "web"}) }()
		s.await("protection is stopped", api.Protection.Ended)
		return nil
	})

	if err := wait(); !errors.Is(err, protect.ErrEnded) || !m.removed {
		t.Errorf("after the stop, the protector returned %v, and the source is clean: %v", err, m.removed)
	}

	s.await("the source is clean", func(p api.Protection) bool { return !p.Leftovers })
	sealed := s.checkPoints()
	t.Logf("%d points were checked", len(s.checked))

	// A restore turns the copy into ordinary volumes, without the half round that the stop has
	// left.
	s.weir("group", "restore", "web", "--from", "gw1/web")
	if n, err := numbered.Check(simulatedLayout, nbdDisk{dialNBD(t, s.gw, "web-a")}, nbdDisk{dialNBD(t, s.gw, "web-b")}); n != sealed || err != nil {
		t.Errorf("the restored volumes have %d writes, want %d: %v", n, sealed, err)
	}

	s.must(s.node.Stop()) // the gateway still holds a pin for each point that was read, and must shut down all the same
}

type nbdDisk struct{ c *nbdclient.Client }

func (d nbdDisk) ReadAt(p []byte, off int64) (int, error) {
	if err := d.c.ReadAt(p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

// checkLease lets the lease of a round expire, and tries invalid calls. No protector may be
// running.
func checkLease(s *roundSite, gateway protect.Target, m *simulatedMachine) {
	s.t.Helper()
	machine, _ := m.Describe(s.ctx)
	begin := api.RoundBegin{Identity: "second", Disks: machine.Disks}

	expect := func(what string, want, err error) {
		s.t.Helper()
		if !errors.Is(err, want) {
			s.t.Errorf("%s: %v, want %v", what, err, want)
		}
	}

	_, err := gateway.BeginRound(s.ctx, "web", begin)
	expect("a round of another machine", api.ErrConflict, err)
	begin.Identity = m.identity
	r, err := gateway.BeginRound(s.ctx, "web", begin)
	s.must(err)
	at := api.RoundDiskName{Machine: "web", Round: r.ID, Disk: "a"}
	expect("a write beyond the disk", api.ErrInvalid, gateway.WriteRound(s.ctx, at, []byte{1}, 1<<20))
	begin.Lease = 0.01
	r, err = gateway.BeginRound(s.ctx, "web", begin)
	s.must(err)
	expect("a write of a replaced round", api.ErrConflict, gateway.WriteRound(s.ctx, at, []byte{1}, 0))
	s.await("the lease expires", func(p api.Protection) bool { return p.Round == nil && p.State == api.ProtectionFailing })
	_, err = gateway.SealRound(s.ctx, "web", r.ID, api.RoundSeal{})
	expect("a seal after the lease", api.ErrConflict, err)
	s.checkOpenRound(m)
}

// checkDiskChanges grows a disk, and adds and removes another.
func checkDiskChanges(s *roundSite, m *simulatedMachine) {
	s.t.Helper()
	tail := bytes.Repeat([]byte{7}, 512)
	m.locked(func() {
		m.disks["b"].content = append(m.disks["b"].content, tail...)
		m.addDisk("c", 4096)
	})

	s.awaitNewPoint("a change of disks")
	s.await("the new disk has a standby disk", func(p api.Protection) bool { return len(p.Disks) == 3 && p.Disks[2].Standby != "" })
	s.weir("wait", "web-b")

	if b, err := os.ReadFile(filepath.Join(s.standby, "web-b.raw")); err != nil || len(b) != 1<<20+len(tail) || !bytes.HasSuffix(b, tail) {
		s.t.Errorf("the standby disk of the grown disk has %d bytes, %v", len(b), err)
	}

	m.locked(func() { delete(m.disks, "c") })
	s.await("the removed disk is reported", func(p api.Protection) bool { return p.Disks[2].Removed && len(p.Warnings) == 1 })
	s.weir("volume", "delete", "web-c", "--yes")
	s.await("the warning ends", func(p api.Protection) bool { return len(p.Warnings) == 0 })
}

// If a disk disappears after an interrupted round has written to its volume, the volume returns to
// its sealed content, also across a restart. Otherwise a recovery point would contain half of that
// round.
func TestDiskRemovedInARound(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startRoundSite(t, ctx)
	c := protectorClient(t, ctx, s.gw)
	s.must(startProtection(ctx, c, false))

	gateway := remote.Target{Client: c}
	begin := func(disks ...string) (api.Round, error) {
		in := api.RoundBegin{Identity: "first"}
		for _, name := range disks {
			in.Disks = append(in.Disks, api.SourceDisk{Name: name, Size: 4096, BlockSize: 512})
		}
		return gateway.BeginRound(ctx, "web", in)
	}

	write := func(disk string, of ...string) (round string) {
		t.Helper()
		r, err := begin(of...)
		s.must(err)
		s.must(gateway.WriteRound(ctx, api.RoundDiskName{Machine: "web", Round: r.ID, Disk: disk}, []byte(r.ID), 0))
		return r.ID
	}

	seal := func(round string) {
		t.Helper()
		_, err := gateway.SealRound(ctx, "web", round, api.RoundSeal{})
		s.must(err)
	}

	// content returns the start of a disk in the point of a new round of disk a alone.
	content := func(disk string) (string, error) {
		t.Helper()
		testenv.Eventually(t, "a round begins without the disk", func() error {
			_, err := begin("a")
			return err
		})

		sealed, err := gateway.SealRound(ctx, "web", write("a", "a"), api.RoundSeal{})
		s.must(err)
		s.await("the round is committed", func(p api.Protection) bool { return p.Point != nil && p.Point.End >= sealed.End })

		r, err := s.gw.Client.PointContent(ctx, "web", fmt.Sprint(sealed.End), "web-"+disk, 0, int64(len(sealed.ID)))
		if err != nil {
			return "", err
		}
		defer r.Close()

		data, err := io.ReadAll(r)
		return string(data), err
	}

	restart := func() {
		t.Helper()
		s.must(s.gw.Stop())
		s.gw = start(t, ctx, s.gw.Spec)
	}

	for _, interrupt := range []func(){func() {}, restart} {
		want := write("b", "a", "b")
		seal(want)
		write("b", "a", "b")
		interrupt()
		if got, err := content("b"); got != want {
			t.Fatalf("the removed disk holds %q (%v), want its sealed content %q", got, err, want)
		}
	}

	write("c", "a", "c")
	if _, err := content("c"); !errors.Is(err, api.ErrNotFound) {
		t.Fatalf("reading a disk whose first copy was interrupted: %v", err)
	}
}

// A machine is cut over with its last write, is protected in the other direction without a full
// transfer, and is failed over in the middle of a round.
//
//weir:extra
func TestProtectedMachineMoves(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	s, m := startRoundSite(t, ctx), newSimulatedMachine("first", 2<<20)
	copy(m.disks["a"].content[1<<20:], pattern(1, 1<<20))
	_, wait, _ := s.protect(m, false)
	s.awaitStandby()
	s.weir("migrate", "start", "--group", "web")

	// Only the cutover requests rounds from here on. It copies what it can before it stops the
	// machine. The last round then fails, and so the machine is resumed.
	s.must(startProtectionEvery(ctx, s.gw.Client, time.Hour, false))
	s.weir("snapshot", "create", "web-a@idle") // the protector gets the interval with this request
	writes := m.writer.Done()

	lastRound, failed := m.pauseRound(func(r *protect.Round) bool { return r.Last }), make(chan error, 1)
	go func() {
		_, err := s.gw.Client.Cutover(ctx, "web", nil)
		failed <- err
	}()

	lastRound(t, ctx, func() error {
		if n := s.checkPoints(); n <= writes {
			t.Errorf("before the last round, the newest point has %d writes, and had %d before the cutover", n, writes)
		}
		return errors.New("the disk is unreadable")
	})

	if err := <-failed; err == nil || !strings.Contains(err.Error(), "the disk is unreadable") {
		t.Fatalf("the cutover without a last round ended with %v", err)
	}

	writes = m.writer.Done()
	s.must(startProtection(ctx, s.gw.Client, false))
	testenv.Until(t, "the machine runs again", func() bool { return m.writer.Done() > writes })
	s.awaitNewPoint("a failed cutover")

	s.weir("migrate", "cutover", "--group", "web")
	if err := wait(); !errors.Is(err, protect.ErrEnded) || !m.stopped || !m.removed || s.writesOnStandby() != m.writer.Done() {
		t.Fatalf("the protector returned %v; stopped: %v, clean: %v; the disks have %d of %d writes", err, m.stopped, m.removed, s.writesOnStandby(), m.writer.Done())
	}

	s.await("the copy is promoted", func(p api.Protection) bool { return p.State == api.ProtectionPromoted })
	if err := startProtection(ctx, s.gw.Client, false); !errors.Is(err, api.ErrConflict) {
		t.Errorf("protecting the old source again: %v", err)
	}

	moved := newSimulatedMachine("moved", 2<<20)
	moved.writer.Resume(m.writer.Done())

	for name, d := range moved.disks {
		content, err := os.ReadFile(filepath.Join(s.standby, "web-"+name+".raw"))
		s.must(err)
		copy(d.content, content)
	}

	s.startGateway("gw2")
	s.standby = t.TempDir()
	weir(t, ctx, s.node, "group", "grant", "gw1/web", "--to", "gw2")
	s.weir("group", "create", "web")
	s.weir("group", "restore", "web", "--from", "gw1/web")

	if err := startProtection(ctx, s.gw.Client, false); !errors.Is(err, api.ErrConflict) {
		t.Errorf("overwriting volumes without --reuse: %v", err)
	}

	_, wait, _ = s.protect(moved, true)
	s.await("the first round is sealed", func(p api.Protection) bool { return p.Last != nil })
	s.awaitStandby()

	moved.inRound(t, ctx, func() error {
		if rounds := int64(moved.clock); moved.sent > rounds*5*protect.ChunkBytes {
			t.Errorf("%d bytes were sent in %d rounds of 5 writes", moved.sent, rounds)
		}
		s.checkOpenRound(moved)
		sealed := s.checkPoints()
		weir(t, ctx, s.node, "failover", "gw2/web", "--force")
		if n := s.writesOnStandby(); n != sealed || n <= m.writer.Done() {
			t.Errorf("the failover has %d writes, the last sealed round %d, and the cutover %d", n, sealed, m.writer.Done())
		}
		return nil
	})

	if err := wait(); !errors.Is(err, protect.ErrEnded) || moved.stopped {
		t.Errorf("after the failover, the protector returned %v, and the machine is stopped: %v", err, moved.stopped)
	}

	s.weir("group", "takeover", "web")
	s.await("the promotion outlasts a takeover", func(p api.Protection) bool { return p.State == api.ProtectionPromoted })
}

// While the provider is away, rounds are sealed, and then one that is larger than the write log
// stays open across a crash. The newest sealed round still reaches the provider, and so does the
// large one once it is sealed.
//
//weir:full-only
func TestRoundLargerThanTheLog(t *testing.T) {
	const size = 96 << 20
	ctx := testContext(t, 7*time.Minute)
	s, m := startRoundSite(t, ctx, "--log-budget", "64M", "--epoch-bytes", "8M"), newSimulatedMachine("first", 1<<20)
	s.protect(m, false)
	s.awaitStandby()
	s.must(s.node.Kill())
	outage := time.Now()
	s.await("a round is sealed during the outage", func(p api.Protection) bool { return p.Last.Moment.After(outage) })
	large := pattern(2, size)
	largeRound := m.pauseRound(func(r *protect.Round) bool { return r.Disks[0].Size > size })
	m.locked(func() { m.disks["a"].content = append(m.disks["a"].content, large...) })

	largeRound(t, ctx, func() error {
		st, err := s.gw.Client.Status(ctx)
		if g, _ := st.Group("web"); err != nil || !g.Rates.Overflow {
			t.Errorf("the log has not overflowed: %+v, %v", g, err)
		}
		s.must(s.gw.Kill())
		s.node = start(t, ctx, s.node.Spec)
		s.gw = start(t, ctx, s.gw.Spec)
		s.checkOpenRound(m)
		return nil
	})

	s.awaitNewPoint("the large round")
	m.inRound(t, ctx, func() error {
		s.checkOpenRound(m)
		if a, err := os.ReadFile(filepath.Join(s.standby, "web-a.raw")); err != nil || !bytes.HasSuffix(a, large) {
			t.Errorf("the standby disk has %d bytes, which do not end with the large round's: %v", len(a), err)
		}
		return nil
	})
}
