package appliance

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/tests/testenv"
)

// Deleting a configured volume detaches its disk, a restart does not bring an empty one, and after
// a revert the disk can be reused.
func TestDeleteConfiguredVolume(t *testing.T) {
	c, ctx, ok, place := testConfig(t), t.Context(), ending(t, nil), filepath.Join(t.TempDir(), "v.img")
	c.Volumes, c.Disks = []config.Volume{{Name: "v", Size: 1 << 20}}, []config.Disk{{
		Volume: "v",
		Kind:   "raw",
		Place:  place,
	}}

	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	diskHolds := func(b byte) {
		t.Helper()
		if got, err := os.ReadFile(place); !bytes.HasPrefix(got, blockOf(b)) {
			t.Errorf("the standby disk does not hold %d: %v", b, err)
		}
	}

	put(t, s, "v", blockOf(1), 0)
	ok(s.points.CreateSnapshot(ctx, "main", "noon"))
	ok(s.verifier.Wait(ctx, "v", quiet))

	if !s.overview.Status().Volumes[0].Configured {
		t.Error("the volume is not shown as configured")
	}

	ok(nil, s.volumes.DeleteVolume(ctx, "v", true))
	testenv.Until(t, "no disk in the cluster", func() bool {
		disks, err := s.cluster.Disks(ctx, nil)
		return err == nil && len(disks) == 0
	})

	diskHolds(1)

	stop(t, s)
	s = start(t, api.RoleAll, c)
	ending(t, api.ErrNotFound)(s.main().Volume("v"))
	testenv.Until(t, "the provider", func() bool { return s.cluster.Outage() == nil && second(s.main().SealAndCommit(ctx)) == nil })
	ok(s.reverts.Revert(ctx, "main", api.RevertRequest{Volume: "v", Point: "noon"}, quiet))
	put(t, s, "v", blockOf(2), 0)
	ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: place, Policy: "resync"}))
	ok(s.verifier.Wait(ctx, "v", quiet))
	diskHolds(2)
	ok(s.reverts.Revert(ctx, "main", api.RevertRequest{Volume: "v", Point: "noon"}, quiet)) // it is the same volume, so no confirmation is needed
	diskHolds(1)

	// The gateway also finishes a deletion that a crash has cut short.
	ok(nil, s.main().Path.DeleteVolume("v"))
	s.main().RecordVolumes()
	testenv.Until(t, "no disk in the cluster", func() bool {
		disks, err := s.cluster.Disks(ctx, nil)
		return err == nil && len(disks) == 0
	})
}

// A revert does not fill a volume with the content of a former volume of the same name, unless the
// operator confirms that.
func TestRevertAsksBeforeNamesake(t *testing.T) {
	s, ctx, ok := withDeletedVolume(t), t.Context(), ending(t, nil)
	defer stop(t, s)

	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20, Group: "shop"}))
	put(t, s, "web", blockOf(2), 0)
	former := s.groups.Named("shop").Record.Get().Volumes[1]
	ok(s.shared.Access.Set(ctx, former.ID, "web", access.Rules{ReadOnly: true}))
	_, v, _ := s.groups.Volume("web")

	for _, volume := range []string{"web", ""} {
		out, err := s.reverts.Revert(ctx, "shop", api.RevertRequest{Volume: volume, Point: "noon", DryRun: true}, quiet)
		if err != nil || !out.Volumes[0].Namesake || len(out.Warnings) != 1 {
			t.Errorf("dry run for %q: %+v, %v", volume, out, err)
		}
		ending(t, api.ErrConflict)(s.reverts.Revert(ctx, "shop", api.RevertRequest{Volume: volume, Point: "noon"}, quiet))
	}

	hasBlock(t, s, "web", 2)
	if s.shared.Access.Rules(v.ID().UUID).ReadOnly {
		t.Error("a refused revert has changed the access rules")
	}

	ok(s.reverts.Revert(ctx, "shop", api.RevertRequest{Volume: "web", Point: "noon", Yes: true}, quiet))
	hasBlock(t, s, "web", 1)
	if !s.shared.Access.Rules(v.ID().UUID).ReadOnly {
		t.Error("the former volume's content is served without its access rules")
	}
}

// A crash after a revert has recreated a volume, and before it has stored its patch, must not leave
// an empty volume under the old name.
func TestCrashWhileRevertRecreatesVolume(t *testing.T) {
	s, ok := withDeletedVolume(t), ending(t, nil)
	defer func() { stop(t, s) }()

	shop, _ := s.groups.Find("shop")
	record := filepath.Join(shop.Home.Dir(), "revert.json")
	var atCrash []byte
	id := shop.Path.ID()
	point, err := cluster.FindPoint(t.Context(), s.cluster.Calls, id.UUID[:], "noon")
	ok(nil, err)
	to, err := replicate.RetainedPointOf(point)
	ok(nil, err)
	hasBlock(t, s, "web@noon", 1) // waits until the provider can read the point

	_, _, err = shop.Reverter.Run(t.Context(), reverter.Request{
		To:            to,
		DiscardUnsent: true,
		Requeue:       func() {},
		Provider:      shop.Remote,
		Report:        quiet,
		Making: func(create func() error) error {
			err := create()
			atCrash, _ = os.ReadFile(record)
			return err
		},
	})
	ok(nil, err)
	stop(t, s)
	ok(nil, errors.Join(os.WriteFile(record, atCrash, 0o600), os.WriteFile(record+".backup", atCrash, 0o600)))

	s = start(t, api.RoleAll, s.proc.Config)
	if _, _, err := s.groups.Volume("web"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the volume after the crash: %v", err)
	}
}
