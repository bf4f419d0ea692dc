package appliance

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/iscsi/initiator"
)

func writesAre(t *testing.T, s *System, volume, want string) {
	t.Helper()
	if w, err := s.volumes.Writes(t.Context(), volume); err != nil || w.Writes != want {
		t.Errorf("writes to %s: %+v, %v; want %s", volume, w, err, want)
	}
}

// Writes are durable unless cached mode is chosen, for one volume or for all. That setting and an
// initiator's choice survive a restart, and are deleted with the volume.
func TestWritesAreChosen(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}, {Name: "w", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	writesAre(t, s, "v", api.WritesStable)

	if _, err := s.volumes.SetWrites(t.Context(), "v", api.Writes{Writes: "soon"}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("an unknown choice: %v", err)
	}
	if _, err := s.volumes.SetWrites(t.Context(), "v", api.Writes{Writes: api.WritesCached}); err != nil {
		t.Fatal(err)
	}

	i, err := login(t, s, initiator.Options{Name: hostOne})
	if err != nil {
		t.Fatal(err)
	}

	off := make([]byte, 4+20)
	off[4], off[5] = 0x08, 18 // caching page without WCE; SBC-3, section 6.5.5
	if _, err := i.Command([]byte{0x15, 0x10, 0, 0, byte(len(off)), 0}, off, nil); err != nil {
		t.Fatal(err)
	}

	stop(t, s)

	s = start(t, api.RoleAll, c)
	writesAre(t, s, "v", api.WritesCached)
	writesAre(t, s, "w", api.WritesStable)

	if i, err = login(t, s, initiator.Options{Name: hostOne}); err != nil {
		t.Fatal(err)
	}

	page := make([]byte, 4+20)
	if _, err := i.Command([]byte{0x1a, 0x08, 0x08, 0, byte(len(page)), 0}, nil, page); err != nil || page[4+2]&0x04 != 0 {
		t.Errorf("the write cache that an initiator has switched off: %v, % x", err, page)
	}
	if err := s.volumes.DeleteVolume(t.Context(), "v", true); err != nil {
		t.Fatal(err)
	}
	if f := s.shared.File.Get(); len(f.Writes)+len(f.Modes) > 0 {
		t.Errorf("left of a deleted volume: %v, %s", f.Writes, f.Modes)
	}

	stop(t, s)

	c.Writes = config.WritesCached
	s = start(t, api.RoleAll, c)
	defer stop(t, s)
	writesAre(t, s, "w", api.WritesCached)
}
