package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// Of three disks a failover releases the first, is refused the second, and does not come to the
// third. When these two are detached by hand, it vouches for the first alone.
func TestFailoverCountsOnlyWhatItReleased(t *testing.T) {
	pki, dir := issued(t, "n1"), t.TempDir()
	pc := testConfig(t)
	pc.Certs, pc.Bootstrap, pc.ServeNBD, pc.ServeISCSI = filepath.Join(pki, "n1"), true, config.Off, config.Off
	p := start(t, api.RoleProvider, pc)
	defer stop(t, p)

	gc := testConfig(t)
	gc.Certs, gc.Providers = filepath.Join(pki, "g"), []string{p.Addresses().Provider}

	g := start(t, api.RoleGateway, gc)
	for _, v := range []string{"a", "b", "c"} {
		_, created := g.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: v, Size: 1 << 20})
		_, added := g.standbyDisks.AddDisk(t.Context(), api.DiskAdd{
			Volume: v,
			Kind:   "raw",
			Place:  filepath.Join(dir, v),
		})
		_, waited := g.verifier.Wait(t.Context(), v, quiet)
		if err := errors.Join(created, added, waited); err != nil {
			t.Error(err)
		}
	}

	stop(t, g)
	plans, err := p.failovers.Failovers(t.Context())
	if err != nil || len(plans) != 1 || len(plans[0].Disks) != 3 {
		t.Fatalf("%+v, %v", plans, err)
	}

	disks, in := plans[0].Disks, api.FailoverRequest{Group: plans[0].Name, Force: true}
	_, err = p.failovers.Failover(t.Context(), in, func(at api.Progress) {
		if at.What == "releasing a disk" {
			_ = os.Remove(disks[1].Place) // succeeds once
		}
	})
	if !errors.Is(err, api.ErrConflict) {
		t.Fatalf("with a disk whose file is gone: %v", err)
	}
	if err := errors.Join(p.standbyDisks.DetachDisk(t.Context(), disks[1].ID, true), p.standbyDisks.DetachDisk(t.Context(), disks[2].ID, true)); err != nil {
		t.Fatal(err)
	}
	if out, err := p.failovers.Failover(t.Context(), in, quiet); !errors.Is(err, api.ErrConflict) {
		t.Fatalf("repeated, it is %s with %d disks: %v", out.State, len(out.Disks), err)
	}

	in.Without = []string{disks[1].Volume, disks[2].Volume}
	if out, err := p.failovers.Failover(t.Context(), in, quiet); err != nil || out.State != api.FailoverDone || !slices.Equal(out.Lacking, in.Without) {
		t.Errorf("without them: %+v, %v", out, err)
	}
}
