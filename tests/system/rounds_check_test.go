package system

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/tests/testenv"
)

// Writes that bypass the change tracking are found and repaired by weir verify, and by a cutover.
// In between, the protection is paused, and a disk shrinks.
//
//weir:extra
func TestCopyIsComparedWithTheMachine(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s, m := startRoundSite(t, ctx), newSimulatedMachine("first", 2<<20)
	m.definition = &api.MachineDefinition{CPUs: 1, MemoryBytes: 1 << 30, Firmware: api.FirmwareBIOS}
	s.protect(m, false)
	s.awaitStandby()
	m.locked(func() { m.disks["a"].content[1<<20]++ })
	s.refused("disk a differed from its copy at offset 1048576", "verify", "--group", "web")
	wants(t, s.weir("snapshot", "list", "web-a"), "(suspect)")
	points, err := s.node.Client.Snapshots(ctx, "web")
	s.must(err)

	suspect := slices.IndexFunc(points, func(p api.Snapshot) bool { return p.Suspect })
	if suspect <= 0 {
		t.Fatalf("the node must mark earlier points, but not the newest one: %+v", points)
	}

	wants(t, weir(t, ctx, s.node, "group", "machine", "gw1/web", "--point", fmt.Sprint(points[suspect].Point.End), "--json"), api.SuspectText)
	wants(t, weir(t, ctx, s.node, "failover", "gw1/web", "--at", fmt.Sprint(points[suspect].Point.End), "--dry-run"), api.SuspectText)
	wants(t, s.weir("protect", "show", "web"), "every block since", "weir verify --group web")
	wants(t, s.weir("verify", "--group", "web"), "machine web equals its copy")

	testenv.Until(t, "a pause falls between two rounds", func() bool { // half a round cannot be verified
		s.weir("protect", "pause", "web", "--for", "1h")
		_, err := s.gw.Client.Verify(ctx, "web-a", nil)
		if errors.Is(err, api.ErrConflict) {
			s.weir("protect", "resume", "web")
			s.awaitNewPoint("a pause has interrupted a round")
			return false
		}
		s.must(err)
		return true
	})

	s.refused("weir protect resume web", "snapshot", "create", "web-a@paused")
	wants(t, declined(t, ctx, s.gw, 3, "verify", "--group", "web"), "NOT COMPARED", "paused")
	s.weir("volume", "access", "set", "web-b", "--host", "127.7.7.7")
	m.locked(func() { m.disks["b"].content = m.disks["b"].content[:1<<20] })
	s.weir("protect", "resume", "web")
	s.awaitNewPoint("a disk has shrunk")
	wants(t, s.weir("volume", "access", "show", "web-b"), "127.7.7.7")
	s.checkPoints()
	p := s.await("the smaller disk has a standby disk", func(p api.Protection) bool { return p.StandbyState == api.StandbyDisksReady })

	s.weir("migrate", "start", "--group", "web")
	m.locked(func() { m.disks["a"].content[2<<20-1]++ })
	s.weir("migrate", "cutover", "--group", "web")

	m.locked(func() {
		for _, d := range p.Disks {
			if got, err := os.ReadFile(d.Standby); err != nil || !bytes.Equal(got, m.disks[d.Name].content) {
				t.Errorf("the cutover has handed over a disk %s that the machine never had: %v", d.Name, err)
			}
		}
	})
}

// A host and a protected machine make the same writes: scattered small ones, a discard, and an
// encryption. They count the same, although the machine's arrive in whole chunks.
//
//weir:full-only
func TestRoundsCountLikeHostWrites(t *testing.T) {
	const size, encrypted, chunk = 24 << 20, 2 << 20, protect.ChunkBytes
	ctx, config := testContext(t, 4*time.Minute), filepath.Join(t.TempDir(), "weir.yaml")
	if err := os.WriteFile(config, []byte("alerts: {rules: {scrambled: {limit: 1000000}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	s := startRoundSite(t, ctx, "--config", config, "--volume", "host:24M", "--epoch", "1h")
	gateway := remote.Target{Client: protectorClient(t, ctx, s.gw)}
	s.must(startProtection(ctx, gateway.Client, false))
	disk := bytes.Repeat([]byte("order 00000017 was shipped today"), size/32)

	// both writes one workload to both volumes, and returns the status before it is replicated.
	both := func(workload func(write func(off, n int, data func() []byte))) api.Status {
		host := dialNBD(t, s.gw, "host")

		r, err := gateway.BeginRound(ctx, "web", api.RoundBegin{
			Identity: "first",
			Disks: []api.SourceDisk{{
				Name:      "a",
				Size:      size,
				BlockSize: 512,
			}},
		})
		s.must(err)

		d := protect.NewRound(gateway, "web", r).Disks[0]
		workload(func(off, n int, data func() []byte) {
			if data == nil {
				s.must(host.Trim(int64(off), int64(n), false))
				s.must(d.Zero(ctx, int64(off), int64(n)))
				return
			}
			s.must(host.WriteAt(data(), int64(off), false))
			copy(disk[off:], data())
			from := off / chunk * chunk
			s.must(d.Write(ctx, disk[from:from+max(n, chunk)], int64(from)))
		})

		st, err := s.gw.Client.Status(ctx)
		s.must(err)
		_, err = gateway.SealRound(ctx, "web", r.ID, api.RoundSeal{})
		s.must(err)
		s.must(host.Close())
		s.weir("wait", "host")
		s.weir("wait", "web-a")
		return st
	}

	both(func(write func(int, int, func() []byte)) {
		for off := 0; off < size; off += 1 << 20 {
			write(off, 1<<20, func() []byte { return disk[:1<<20] })
		}
	})

	s.must(s.gw.Stop()) // resets the counters
	s.gw = start(t, ctx, s.gw.Spec)
	time.Sleep(7 * time.Second) // the alert needs a sample from before the workload

	changed, random := encrypted, bytes.NewBuffer(pattern(1, 2*encrypted)) // separate bytes for each volume, so that nothing is deduplicated
	logged := both(func(write func(int, int, func() []byte)) {
		for off := encrypted + 8192; off < size/2; off += chunk {
			write(off, 4096, func() []byte { return append([]byte("modified"), disk[off+8:off+4096]...) })
			changed += 4096
		}
		write(size/2, size/2, nil)
		write(0, encrypted, func() []byte { return random.Next(encrypted) })
	})

	for _, g := range logged.Groups {
		t.Logf("group %s has logged %d bytes for %d changed ones", g.Name, g.Pending.ActiveBytes, changed)
		if n := int(g.Pending.ActiveBytes); n < changed || n > changed*12/10 {
			t.Errorf("group %s: want 1 to 1.2 times the changed bytes", g.Name)
		}
	}

	st, err := s.gw.Client.Status(ctx)
	s.must(err)
	a, b := st.Volumes[0], st.Volumes[1]
	sameSavings := func(a, b api.ChunkCount) bool {
		return a.Class == b.Class && a.Bytes == b.Bytes && max(a.WireBytes, b.WireBytes)-min(a.WireBytes, b.WireBytes) <= a.Bytes/100
	}

	sameTags := func(a, b api.TagCount) bool { return a.Tag == b.Tag && a.Bytes == b.Bytes } // NBD splits large writes
	if !slices.EqualFunc(a.Tags, b.Tags, sameTags) || !slices.EqualFunc(a.Chunks, b.Chunks, sameSavings) {
		t.Errorf("%s has %+v and %+v, but %s has %+v and %+v", a.Name, a.Tags, a.Chunks, b.Name, b.Tags, b.Chunks)
	}

	testenv.Eventually(t, "the alert fires for both volumes", func() error {
		st, err := s.gw.Client.Status(ctx)
		if firing := slices.DeleteFunc(st.Alerts, func(a api.Alert) bool { return a.Rule != api.RuleScrambled }); err == nil && len(firing) != 2 {
			err = fmt.Errorf("%+v", firing)
		}
		return err
	})
}
