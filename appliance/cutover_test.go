package appliance

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/target"
)

// A cutover ends before the fence if the point's state hash differs from the one that the gateway
// computed.
func TestCutoverComparesStates(t *testing.T) {
	conf := testConfig(t)
	conf.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, conf)
	defer stop(t, s)

	for i, name := range []string{"first", "second"} {
		put(t, s, "v", []byte{31: byte(i + 1), 4095: 0}, 1<<20)
		if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, name); err != nil {
			t.Fatal(err)
		}
	}

	c := migration.NewCutover(s.main(), &migrate.Migration{}, quiet)
	if err := c.Verify(t.Context(), nil, "second"); err != nil {
		t.Error(err)
	}
	if err := c.Verify(t.Context(), nil, "first"); !errors.Is(err, api.ErrDiffers) {
		t.Errorf("a point with other content: %v", err)
	}
}

// TestHostsWaitForLittle cuts a group over while a host writes faster than the link can send. The
// backlog is sent while the host is throttled, so that only a small part of it remains when writes
// are held.
//
//weir:extra
func TestHostsWaitForLittle(t *testing.T) {
	conf := testConfig(t)
	conf.Volumes = []config.Volume{{Name: "v", Size: 64 << 20, BlockSize: 4096}}
	conf.Disks = []config.Disk{{Volume: "v", Kind: "raw", Place: filepath.Join(t.TempDir(), "disk")}}
	conf.Groups = limitedMain("128Mbit")
	s := start(t, api.RoleAll, conf)
	defer stop(t, s)

	group := s.main().Path

	noise := make([]byte, 1<<20)
	seed := rand.NewChaCha8([32]byte{1})
	write := func(off int64) error { // writes different data each time
		_, _ = seed.Read(noise) // never fails
		v, err := s.main().Volume("v")
		if err != nil {
			return err
		}
		return v.WriteAt(noise, off, false)
	}

	if err := write(0); err != nil { // so that a rate is known
		t.Fatal(err)
	}
	if _, err := s.verifier.Wait(t.Context(), "v", func(api.Progress) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.migrations.StartMigration(t.Context(), api.DefaultGroup, api.MigrationStart{}); err != nil {
		t.Fatal(err)
	}

	waiting := func() int64 {
		p := group.Pending()
		return p.Bytes + p.ActiveBytes
	}

	const backlog = 48 << 20
	for off := int64(0); off < backlog; off += int64(len(noise)) {
		if err := write(off); err != nil {
			t.Fatal(err)
		}
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for off := int64(0); write(off) == nil; off = (off + int64(len(noise))) % (64 << 20) {
		}
	}()
	defer func() { <-ended }() // the writer fails after the fence

	var left int64
	m, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, func(p api.Progress) {
		if p.What == string(migrate.Hold) {
			left = waiting()
		}
	})
	if err != nil {
		group.Fence(err)
		t.Fatal(err)
	}

	if left > backlog/2 {
		t.Errorf("writes were held while %d bytes waited: %+v", left, m.Steps)
	}
}

// If the resume hook fails, the error must not claim that the source's applications are running.
func TestFailedResumeIsTold(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	if _, err := s.migrations.StartMigration(t.Context(), api.DefaultGroup, api.MigrationStart{}); err != nil {
		t.Fatal(err)
	}

	hook(t, s.proc.Config.Data, group.HookQuiesce, "exit 1")
	for script, want := range map[string]string{"exit 0": "the source keeps running", "exit 1": "may still be stopped"} {
		hook(t, s.proc.Config.Data, group.HookResume, script)
		_, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, quiet)
		if err == nil || !strings.Contains(api.ProblemOf(err).Action, want) {
			t.Errorf("resume does %q: %v, want advice with %q", script, err, want)
		}
	}
}

// A cutover must not fence the source while the destination lacks a volume that was added after the
// migration started.
func TestCutoverCoversAllVolumes(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	ctx := t.Context()
	if _, err := s.migrations.StartMigration(ctx, api.DefaultGroup, api.MigrationStart{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "late", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.migrations.Cutover(ctx, api.DefaultGroup, quiet); !errors.Is(err, api.ErrConflict) || !strings.Contains(api.ProblemOf(err).Action, "weir migrate abort") {
		t.Fatalf("cutover without volume late: %v", err)
	}

	put(t, s, "late", make([]byte, 4096), 0)
	if err := s.volumes.DeleteVolume(ctx, "late", true); err != nil {
		t.Fatal(err)
	}

	_, err := s.migrations.Cutover(ctx, api.DefaultGroup, func(p api.Progress) {
		if p.What != string(migrate.Quiesce) {
			return
		}
		if _, err := s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "later", Size: 1 << 20}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("creating a volume during the cutover: %v", err)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// A handover during a first sync would leave neither gateway able to serve the volume.
func TestHandoverNeedsFirstSync(t *testing.T) {
	c, ctx, image := testConfig(t), t.Context(), filepath.Join(t.TempDir(), "old.raw")
	c.Groups = limitedMain("1Mbit")
	content := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{2}).Read(content) // never fails

	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	if _, err := s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Adopt: image}); err != nil {
		t.Fatal(err)
	}

	handover := migration.NewCutover(s.main(), &migrate.Migration{Handover: true}, quiet)
	if _, err := handover.Commit(ctx, nil); !errors.Is(err, api.ErrConflict) {
		t.Errorf("the last commit of a handover during the first sync: %v", err)
	}
}

// A snapshot during a cutover is taken or refused, and never disturbs the cutover.
func TestSnapshotsDuringCutover(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	ending(t, nil)(s.migrations.StartMigration(t.Context(), api.DefaultGroup, api.MigrationStart{}))

	want := map[migrate.Step]error{
		migrate.Hold:   nil,
		migrate.Commit: nil,
		migrate.Verify: api.ErrConflict,
		migrate.Fence:  api.ErrConflict,
	}

	ending(t, nil)(s.migrations.Cutover(t.Context(), api.DefaultGroup, func(p api.Progress) {
		if want, ok := want[migrate.Step(p.What)]; ok {
			if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "at-"+p.What); !errors.Is(err, want) {
				t.Errorf("a snapshot before the step %s: %v, want %v", p.What, err, want)
			}
		}
	}))
}

// The disk of a deleted volume is no destination, neither for a new volume of the same name nor in
// the result.
func TestCutoverMatchesDisksByIdentity(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	ctx, ok, w := t.Context(), ending(t, nil), api.VolumeCreate{Name: "w", Size: 1 << 20}
	ok(s.volumes.CreateVolume(ctx, w))
	ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "w", Kind: "raw", Place: filepath.Join(t.TempDir(), "w.img")}))
	ok(s.migrations.StartMigration(ctx, api.DefaultGroup, api.MigrationStart{}))
	ok(nil, s.volumes.DeleteVolume(ctx, "w", true))
	ok(s.volumes.CreateVolume(ctx, w))
	ending(t, api.ErrConflict)(s.migrations.Cutover(ctx, api.DefaultGroup, atStep(string(migrate.Quiesce), func() { t.Error("the applications were stopped") })))
	ok(nil, s.volumes.DeleteVolume(ctx, "w", true))

	if m, err := s.migrations.Cutover(ctx, api.DefaultGroup, quiet); err != nil || len(m.Disks) != 1 || m.Disks[0].Volume != "v" {
		t.Errorf("%+v, %v", m.Disks, err)
	}
}

func TestCutOverGroupStaysReadOnly(t *testing.T) {
	s, c := startToMove(t)
	ending(t, nil)(s.migrations.Cutover(t.Context(), api.DefaultGroup, quiet))
	stop(t, s)
	off, takeover := c, c
	off.Replication, takeover.Takeover = false, true

	for name, c := range map[string]config.Config{"--replication off": off, "--takeover": takeover} {
		s := start(t, api.RoleAll, c)
		v, _ := s.main().Volume("v")
		if err := v.WriteAt(blockOf(1), 0, true); !errors.Is(err, target.ErrFenced) || !s.overview.Status().Groups[0].Moved {
			t.Errorf("a write with %s: %v", name, err)
		}
		stop(t, s)
	}
}
