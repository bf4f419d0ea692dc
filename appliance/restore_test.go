package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/vfs"
)

// A decision that is refused does not withdraw the exports of a running cutover.
//
//weir:race
func TestWithdrawnWhileRunning(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)

	g := s.main()
	if _, err := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}

	_, end, err := g.Gate.Begin(t.Context(), gate.Op{Kind: gate.Cutover})
	if err != nil {
		t.Fatal(err)
	}
	defer end()

	_, err = s.gateway.DecideGroup(t.Context(), api.DefaultGroup, api.GroupAct{Act: api.ActRestore, From: g.Path.ID().String()})
	if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "cutover") {
		t.Errorf("while a cutover runs: %v", err)
	}
}

// A restore onto a disk that is in use or missing is refused before the group is taken from its
// gateway.
func TestRestoreOnUsedDisk(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	disk := filepath.Join(t.TempDir(), "v.img")
	if err := os.WriteFile(disk, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	used, err := vfs.OS{}.Claim(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer used.Close()

	for path, want := range map[string]error{disk: api.ErrConflict, disk + ".none": api.ErrInvalid} {
		a := api.GroupAct{Act: api.ActRestore, From: s.main().Path.ID().String(), Disks: map[string]string{"v": path}}
		if _, err := s.gateway.DecideGroup(t.Context(), api.DefaultGroup, a); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}

	put(t, s, "v", make([]byte, 4096), 0) // it still holds the group
	if f := s.main().Record.Get(); f.Act != group.ActNone {
		t.Errorf("it was decided to %s", f.Act)
	}
}

// A restore does not replace a group that a host is writing to: the command was probably meant for
// another gateway.
func TestRestoreOverUsedVolumes(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	host := dial(t, s, "v")
	defer func() { _ = host.Close() }()

	_, err := s.gateway.DecideGroup(t.Context(), api.DefaultGroup, api.GroupAct{Act: api.ActRestore, From: "gw1/main"})
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("restore over a volume in use: %v, want %v", err, api.ErrConflict)
	}
	if err := errors.Join(host.WriteAt(make([]byte, 4096), 0, false), host.Flush()); err != nil {
		t.Errorf("the host cannot continue writing: %v", err)
	}
}
