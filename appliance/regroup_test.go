package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/testenv"
)

// moving is a system with the volumes web and db in main, and till in shop. web has random content
// and a standby disk.
type moving struct {
	*System
	t       *testing.T
	config  config.Config
	disk    string
	content []byte // of web
}

func startMoving(t *testing.T) *moving {
	m := &moving{t: t, config: testConfig(t), disk: filepath.Join(t.TempDir(), "web.img"), content: make([]byte, 4<<20)}
	m.config.Volumes = []config.Volume{{Name: "web", Size: 4 << 20}, {Name: "db", Size: 1 << 20}, {
		Group: "shop",
		Name:  "till",
		Size:  1 << 20,
	}}

	m.config.Disks = []config.Disk{{Volume: "web", Kind: "raw", Place: m.disk}}
	m.System = start(t, api.RoleAll, m.config)
	t.Cleanup(func() { stop(t, m.System) })

	m.write(len(m.content))
	m.isIn("main")
	return m
}

func (m *moving) ok(_ any, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *moving) refused(_ any, err error) {
	m.t.Helper()
	if !errors.Is(err, api.ErrConflict) {
		m.t.Errorf("want a conflict, got %v", err)
	}
}

func (m *moving) write(n int) {
	for i := range n {
		m.content[i] = byte(rand.Uint32())
	}
	c := dial(m.t, m.System, "web")
	m.ok(nil, errors.Join(c.WriteAt(m.content[:n], 0, false), c.Close()))
}

func (m *moving) shows(export string, want []byte) {
	m.t.Helper()
	c, got := dial(m.t, m.System, export), make([]byte, len(want))
	if err := errors.Join(c.ReadAt(got, 0), c.Close()); err != nil || !bytes.Equal(got, want) {
		m.t.Fatalf("%s has other content: %v", export, err)
	}
}

// isIn checks the group of web, its content and its standby disk.
func (m *moving) isIn(group string) {
	m.t.Helper()
	m.ok(m.verifier.Wait(m.t.Context(), "web", quiet))
	m.shows("web", m.content)
	onDisk, _ := os.ReadFile(m.disk)
	if g, _, _ := m.groups.Volume("web"); g.Name != group || !bytes.Equal(onDisk, m.content) {
		m.t.Fatalf("web is in %s, want %s; or its standby disk differs", g.Name, group)
	}
}

// move calls at when the step is first reported.
func (m *moving) move(ctx context.Context, group, step string, at func()) (api.VolumeMoved, error) {
	return m.regrouper.RegroupVolume(ctx, "web", api.VolumeMove{Group: group}, func(p api.Progress) {
		if p.What == step {
			step = "none"
			at()
		}
	})
}

// cutOff interrupts a move at a step, and stops the system before anything else finishes the move.
func (m *moving) cutOff(group, step string) {
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()

	g, _ := m.groups.Find(group)
	_, err := m.move(ctx, group, step, func() {
		go g.Gate.Close() // it waits for this move
		testenv.Until(m.t, "the gate is closed", func() bool { return errors.Is(g.Gate.Check(gate.Op{}), api.ErrUnavailable) })
		cancel()
	})
	if err == nil {
		m.t.Fatalf("a move went on after %q", step)
	}

	m.write(4096)
	stop(m.t, m.System)
}

func TestMoveVolume(t *testing.T) {
	m, ctx := startMoving(t), t.Context()
	m.ok(m.points.CreateSnapshot(ctx, "main", "noon"))
	noon := bytes.Clone(m.content)
	shop, _ := m.groups.Find("shop")

	m.ok(m.move(ctx, "shop", "copying", func() {
		m.write(8192)
		m.refused(m.move(ctx, "shop", "", nil))
		m.refused(m.volumes.ResizeVolume(ctx, "web", 8<<20))
		m.refused(nil, m.volumes.DeleteVolume(ctx, "web", true))
		m.refused(m.migrations.StartMigration(ctx, "shop", api.MigrationStart{Handover: true}))
		m.refused(m.reverts.Revert(ctx, "main", api.RevertRequest{Point: "noon"}, quiet))
		if p, err := m.points.CreateSnapshot(ctx, "shop", "during"); err != nil || len(p.Volumes) != 1 {
			t.Errorf("a point of the new group during the copy: %+v, %v", p.Volumes, err)
		}
	}))

	if sent := shop.Home.Traffic.Sent.Load(); int(sent) > len(m.content)/8 {
		t.Errorf("%d bytes have crossed the link for %d that the provider had", sent, len(m.content))
	}

	m.isIn("shop")
	m.shows("web@noon", noon)
	m.ok(m.inspector.Diff(ctx, "web", "noon", "", 10, quiet))

	m.ok(m.reverts.Revert(ctx, "main", api.RevertRequest{Point: "noon"}, quiet))
	m.isIn("shop") // neither reverted, nor recreated in main
	m.ok(m.reverts.Revert(ctx, "shop", api.RevertRequest{Volume: "web", Point: "noon"}, quiet))
	copy(m.content, noon)
	m.isIn("shop")

	m.ok(m.migrations.StartMigration(ctx, "main", api.MigrationStart{Handover: true}))
	m.refused(m.move(ctx, "main", "", nil))
	m.ok(m.migrations.AbortMigration(ctx, "main"))
	m.ok(m.policies.SetQuota(ctx, "main", api.QuotaSet{Bytes: 3 << 20}))
	m.refused(m.move(ctx, "main", "", nil))
}

//weir:extra
func TestMoveIsCutOff(t *testing.T) {
	m := startMoving(t)
	for _, c := range []struct{ to, step, want string }{
		{"shop", "copying", "main"}, {"shop", "committing", "shop"}, {"main", "handing over standby disks", "main"},
	} {
		m.cutOff(c.to, c.step)
		m.System = start(t, api.RoleAll, m.config)
		m.isIn(c.want)
	}

	if v, err := m.verifier.Verify(t.Context(), "", quiet); err != nil || !v.Equal {
		t.Fatalf("%+v, %v", v, err)
	}

	// The new group is lost. Hosts get neither an empty volume nor, without a command, the old
	// copy.
	asItLeft := bytes.Clone(m.content)
	m.cutOff("shop", "committing")
	m.ok(nil, os.RemoveAll(filepath.Join(m.config.Data, "groups", "shop")))
	m.System = start(t, api.RoleAll, m.config)

	if _, _, err := m.groups.Volume("web"); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("a volume whose group is lost: %v", err)
	}

	m.refused(m.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "web", Size: 1 << 20}))
	if _, err := m.move(t.Context(), "main", "", nil); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("the old copy is taken back while the new group's directory may only be unmounted: %v", err)
	}

	m.ok(nil, m.gateway.DeleteGroup(t.Context(), "shop"))
	m.ok(m.move(t.Context(), "main", "", nil))
	m.content = asItLeft
	m.isIn("main")
}

// The new group is restored from a point that has the unfinished copy, and the move is made again.
func TestRestoreDuringMove(t *testing.T) {
	m, ctx := startMoving(t), t.Context()
	shop, _ := m.groups.Find("shop")
	_, web, _ := m.groups.Volume("web")
	_, err := web.Regroup(ctx, shop.Path, intercept.RegroupOptions{Report: func(copied, _ int64) {
		if copied > 0 {
			m.ok(shop.SealAndCommit(ctx))
			shop.Path.Fence(errors.New("its disk is lost"))
		}
	}})
	if err == nil {
		t.Fatal("moved into a group that takes no writes")
	}

	stop(t, m.System)
	m.ok(nil, os.RemoveAll(filepath.Join(m.config.Data, "groups", "shop")))
	m.System = start(t, api.RoleAll, m.config)

	testenv.Until(t, "a restore", func() bool {
		_, err := m.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore})
		return err == nil
	})

	testenv.Until(t, "the restored group", func() bool {
		g, err := m.groups.Find("shop")
		return err == nil && g.CheckReplicating() == nil && g.Gate.Check(gate.Op{Kind: gate.Regroup}) == nil
	})

	m.ok(m.move(ctx, "shop", "", nil))
	m.isIn("shop")
}

func TestMoveAdoptedImage(t *testing.T) {
	m, ctx, image := startMoving(t), t.Context(), filepath.Join(t.TempDir(), "old.raw")
	want := bytes.Repeat([]byte("old."), 1<<14)
	m.ok(nil, os.WriteFile(image, want, 0o600))
	m.ok(m.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "old", Adopt: image}))
	m.ok(m.verifier.Wait(ctx, "old", quiet))
	m.refused(m.regrouper.RegroupVolume(ctx, "old", api.VolumeMove{Group: "shop"}, quiet))
	c := dial(t, m.System, "old")
	copy(want, "new!")
	m.ok(nil, errors.Join(c.WriteAt(want[:4096], 0, false), c.Close()))
	m.ok(m.regrouper.RegroupVolume(ctx, "old", api.VolumeMove{Group: "shop", CopyImage: true}, quiet))
	m.shows("old", want)

	if left, _ := os.ReadFile(image); !bytes.Equal(left, want) {
		t.Error("the image is not as it was at the move")
	}
}

func TestMoment(t *testing.T) {
	m, ctx, both := startMoving(t), t.Context(), []string{"shop", "main"}
	points := func(name string) int {
		got, _ := m.points.Moment(ctx, "main", name)
		return len(got.Points)
	}

	m.ok(m.points.CreateSnapshot(ctx, "shop", "apart"))
	m.refused(m.points.CreateMoment(ctx, api.MomentCreate{Name: "apart", Groups: both}))
	m.ok(m.points.CreateSnapshot(ctx, "main", "apart"))

	noon, log := api.MomentCreate{Name: "noon", Groups: both, Consistent: true}, filepath.Join(t.TempDir(), "hooks")
	m.refused(m.points.CreateMoment(ctx, noon))

	for _, g := range m.groups.Serving() {
		for _, hook := range []string{group.HookFreeze, group.HookThaw} {
			path, script := g.Hooks.Path(hook), "#!/bin/sh\necho "+hook+"-"+g.Name+" >>"+log+"\n"
			m.ok(nil, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(script), 0o700)))
		}
	}

	m.ok(m.points.CreateMoment(ctx, noon))
	if ran, _ := os.ReadFile(log); strings.Join(strings.Fields(string(ran)), " ") != "freeze-shop freeze-main thaw-main thaw-shop" {
		t.Errorf("hooks: %s", ran)
	}

	m.refused(nil, m.points.DeleteSnapshot(ctx, "shop", "noon"))
	m.refused(m.points.NameSnapshot(ctx, "shop", "noon", api.SnapshotName{}))
	m.ok(m.clones.CreateClone(ctx, api.CloneCreate{Group: "main", Point: "noon", Name: "drill"}))
	m.refused(nil, m.points.DeleteMoment(ctx, "main", "noon"))

	if points("noon") != 2 || points("apart") != 1 {
		t.Fatalf("noon has %d points, apart %d", points("noon"), points("apart"))
	}

	m.ok(nil, m.clones.DeleteClone(ctx, "drill", false))
	testenv.Until(t, "the deletion of the moment", func() bool { return m.points.DeleteMoment(ctx, "shop", "noon") == nil })
	if points("noon") != 0 {
		t.Error("a point of the moment is left")
	}
}

// BenchmarkMove moves 256 MiB of random data while a host writes 4 KiB at a time, and then makes a
// moment of both groups.
func BenchmarkMove(b *testing.B) {
	const size = 256 << 20
	c, ctx := testConfig(b), b.Context()
	c.Volumes = []config.Volume{{Name: "web", Size: size}, {Group: "shop", Name: "till", Size: 1 << 20}}
	s := start(b, api.RoleAll, c)
	defer stop(b, s)

	host, p, random := dial(b, s, "web"), make([]byte, 1<<20), rand.NewChaCha8([32]byte{})
	defer host.Close()

	var err error
	for off := int64(0); off < size && err == nil; off += int64(len(p)) {
		_, _ = random.Read(p)
		err = host.WriteAt(p, off, false)
	}

	if _, waitErr := s.verifier.Wait(ctx, "web", quiet); err != nil || waitErr != nil {
		b.Fatal(err, waitErr)
	}

	writing, cancel := context.WithCancel(ctx)
	slowest := make(chan time.Duration)
	go func() {
		var most time.Duration
		for backoff.Sleep(writing, time.Millisecond) == nil {
			began := time.Now()
			if err := host.WriteAt(p[:4096], rand.Int64N(size>>12)<<12, false); err != nil {
				b.Error(err)
			}
			most = max(most, time.Since(began))
		}
		slowest <- most
	}()

	for groups := []string{"shop", "main"}; b.Loop(); slices.Reverse(groups) {
		to, _ := s.groups.Find(groups[0])
		before := to.Home.Traffic.Sent.Load()
		moved, err1 := s.regrouper.RegroupVolume(ctx, "web", api.VolumeMove{Group: to.Name}, quiet)
		moment, err2 := s.points.CreateMoment(ctx, api.MomentCreate{Name: fmt.Sprint("m", before), Groups: groups})
		if err := errors.Join(err1, err2); err != nil {
			b.Error(err)
		}
		b.ReportMetric(moved.Held*1000, "held-ms")
		b.ReportMetric(moment.Held*1000, "moment-ms")
		b.ReportMetric(float64(to.Home.Traffic.Sent.Load()-before)/(1<<20), "link-MiB")
	}

	cancel()
	b.ReportMetric((<-slowest).Seconds()*1000, "slowest-write-ms")
}
