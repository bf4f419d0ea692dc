package appliance

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/tests/testenv"
)

// The standby directory of a protected machine holds a disk of that machine, which is off.
func TestMachineDiskIsNotTakenAsStandby(t *testing.T) {
	s, ctx, ok := start(t, api.RoleAll, testConfig(t)), t.Context(), ending(t, nil)
	defer stop(t, s)

	standby := api.ProtectionStandby{Directory: t.TempDir()}
	own := filepath.Join(standby.Directory, "vm-vda.raw")
	ok(nil, os.WriteFile(own, make([]byte, 1<<20), 0o600))
	ok(s.protections.StartProtection(ctx, "vm", api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}}))
	ok(s.protections.SetProtectionStandby("vm", standby)) // the machine's disks are not known yet

	r, err := s.protections.BeginRound(ctx, "vm", api.RoundBegin{
		Identity: "vm",
		Disks: []api.SourceDisk{{
			Name:      "vda",
			Size:      1 << 20,
			BlockSize: 512,
		}},
	})
	ok(nil, err)
	ok(s.protections.SealRound(ctx, "vm", r.ID, api.RoundSeal{}))

	testenv.Until(t, "the request is handled", func() bool {
		return strings.Contains(eventTexts(s), "gets no standby disk") || strings.Contains(eventTexts(s), "was added to")
	})

	ending(t, disks.ErrRefused)(s.protections.SetProtectionStandby("vm", standby))

	added, err := s.standbyDisks.AddDisk(ctx, api.DiskAdd{
		Volume: "vm-vda",
		Kind:   "raw",
		Place:  own,
		Policy: "overwrite",
	}) // as the refusal advises
	ok(nil, err)
	ok(s.verifier.Wait(ctx, "vm-vda", quiet))
	ok(s.protections.SetProtectionStandby("vm", standby))
	ok(nil, s.standbyDisks.DetachDisk(ctx, added.ID, false))
	ending(t, disks.ErrRefused)(s.protections.SetProtectionStandby("vm", standby))
}

// A configured disk on which a machine has run is not added again by a restart, whatever its
// policy.
func TestConfiguredDiskIsNotTakenBack(t *testing.T) {
	c, ctx, ok, place := testConfig(t), t.Context(), ending(t, nil), filepath.Join(t.TempDir(), "v.img")
	c.Volumes, c.Disks = []config.Volume{{
		Name:      "v",
		Size:      1 << 20,
		BlockSize: 4096,
	}}, []config.Disk{{
		Volume: "v",
		Kind:   "raw",
		Place:  place,
		Policy: "resync",
	}}

	s := start(t, api.RoleAll, c)
	ok(s.verifier.Wait(ctx, "v", quiet))
	disks, err := s.standbyDisks.Disks(ctx)
	ok(nil, err)
	ok(nil, s.standbyDisks.DetachDisk(ctx, disks[0].ID, false))
	stop(t, s)
	theirs := noiseOf(1, 1<<20)
	ok(nil, os.WriteFile(place, theirs, 0o600))
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	ok(s.verifier.Wait(ctx, "v", quiet))
	if got, err := os.ReadFile(place); err != nil || !bytes.Equal(got, theirs) || !strings.Contains(eventTexts(s), place+" already holds data") {
		t.Errorf("the machine's disk was changed, or no event names it: %v", err)
	}
}

// A standby disk and a restore that would use the reserve are refused before they change anything.
func TestCopiesThatDoNotFitAreRefused(t *testing.T) {
	small, ctx, ok := mountMemory(t, "300m"), t.Context(), ending(t, nil)
	nodeConfig, c := siteConfigs(t)
	node := start(t, api.RoleProvider, nodeConfig)
	defer stop(t, node)

	c.Providers, c.Data, c.LogBudget, c.EpochBytes = []string{node.Addresses().Provider}, filepath.Join(small, "data"), 4<<20, 1<<20
	s := start(t, api.RoleGateway, c)
	defer stop(t, s)

	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 30}))
	put(t, s, "v", noiseOf(1, 1<<20), 0)
	ok(s.verifier.Wait(ctx, "v", quiet))
	undo := fillToReserve(t, small)

	add := api.DiskAdd{Volume: "v", Kind: "raw", Place: filepath.Join(small, "v.img")}
	for want, err := range map[string]error{
		"the disk was not added: the standby disk needs 1.0 MiB": second(s.standbyDisks.AddDisk(ctx, add)),
		"its volumes are unchanged: the restore needs 1.0 MiB":   restoreGroup(t, s, api.DefaultGroup, s.main().Path.ID().String()),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	undo()
	ok(s.standbyDisks.AddDisk(ctx, add))
	ok(nil, restoreGroup(t, s, api.DefaultGroup, s.main().Path.ID().String()))
}
