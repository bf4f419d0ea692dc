package appliance

import (
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/iscsi/initiator"
)

// reserve registers a persistent key (APTPL) and takes a write exclusive reservation; SPC-4,
// section 6.16.
func reserve(t *testing.T, i *initiator.Session) { reserveWith(t, i, 1) }

func reserveWith(t *testing.T, i *initiator.Session, aptpl byte) {
	t.Helper()
	param := make([]byte, 24)
	param[15] = 0x42 // SERVICE ACTION RESERVATION KEY
	param[20] = aptpl

	register := []byte{0: 0x5f, 8: 24, 9: 0}
	if _, err := i.Command(register, param, nil); err != nil {
		t.Fatalf("register: %v", err)
	}

	param = make([]byte, 24)
	param[7] = 0x42 // RESERVATION KEY
	take := []byte{0: 0x5f, 1: 1, 2: 1, 8: 24, 9: 0}
	if _, err := i.Command(take, param, nil); err != nil {
		t.Fatalf("reserve: %v", err)
	}
}

// A reservation with APTPL survives a restart, and is deleted with the volume.
func TestReservationsAreKept(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	rule(t, s, api.Access{Sharing: true})

	one, err := login(t, s, initiator.Options{Name: hostOne})
	if err != nil {
		t.Fatal(err)
	}

	reserve(t, one)
	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	block := make([]byte, 512)
	for host, want := range map[string]bool{hostOne: true, hostTwo: false} {
		i, err := login(t, s, initiator.Options{Name: host})
		if err != nil {
			t.Fatal(err)
		}
		if err := i.WriteAt(block, 0, false); (err == nil) != want {
			t.Errorf("%s writes: %v, want %v", host, err, want)
		}
	}

	if err := s.volumes.DeleteVolume(t.Context(), "v", true); err != nil {
		t.Fatal(err)
	}

	if _, err := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{
		Name:      "v",
		Size:      1 << 20,
		BlockSize: 512,
	}); err != nil {
		t.Fatal(err)
	}

	two, err := login(t, s, initiator.Options{Name: hostTwo})
	if err != nil {
		t.Fatal(err)
	}
	if err := two.WriteAt(block, 0, false); err != nil {
		t.Errorf("the reservation of a deleted volume holds for another of its name: %v", err)
	}
}

func TestReservationAndRulesMoveWithTheVolume(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Group: "shop", Name: "v", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	rule(t, s, api.Access{Sharing: true})
	one, err := login(t, s, initiator.Options{Name: hostOne})
	if err != nil {
		t.Fatal(err)
	}

	reserve(t, one)
	before := s.overview.Status().Volumes[0]
	moved, err := s.regrouper.RegroupVolume(t.Context(), "v", api.VolumeMove{Group: api.DefaultGroup}, quiet)
	if err != nil || moved.Volume.ID != before.ID || !reflect.DeepEqual(moved.Volume.Attach, before.Attach) {
		t.Fatalf("%+v, before %+v: %v", moved.Volume, before, err)
	}

	two, err := login(t, s, initiator.Options{Name: hostTwo})
	if err != nil {
		t.Fatal(err)
	}

	block := make([]byte, 512)
	if own, other := one.WriteAt(block, 0, false), two.WriteAt(block, 0, false); own != nil || other == nil {
		t.Errorf("the host with the reservation: %v; the other: %v", own, other)
	}
}
