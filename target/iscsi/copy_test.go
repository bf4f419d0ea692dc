package iscsi_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/iscsi/scsi"
	"github.com/weirstor/weir/target/memory"
)

// naaDescriptor returns a target descriptor with the unit's NAA name, by which sg_xcopy, QEMU and
// ESXi name a unit.
func naaDescriptor(t *testing.T, s *initiator.Session) []byte {
	t.Helper()
	page := make([]byte, 255)
	if r, err := s.Command([]byte{0x12, 1, 0x83, 0, 255, 0}, nil, page); err != nil || r.Err() != nil {
		t.Fatal(err, r.Err())
	}
	d := []byte{0: 0xe4, 31: 0}
	copy(d[4:], page[4:16])
	return d
}

// A host copies between two volumes whose sessions have different ISIDs. A client that only claims
// the host's name does not.
func TestCopyBetweenVolumes(t *testing.T) {
	const owner, secret = "iqn.2026-11.example:owner", "twelve-letters"
	for name, c := range map[string]struct {
		initiator, sourceSecret, destinationSecret string
		allowed                                    bool
	}{
		"no CHAP":           {owner, "", "", true},
		"same secret":       {owner, secret, secret, true},
		"open source":       {owner, "", secret, true},
		"no secret":         {owner, secret, "", false},
		"another secret":    {owner, secret, "other-letters", false},
		"another initiator": {"iqn.2026-11.example:other", "", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			var volumes shelf
			add := func(volume, name, secret string) initiator.Options {
				opt := initiator.Options{Name: name, ISID: [6]byte{0x80, 5: volume[0]}, Secret: secret}
				volumes.with(volume, memory.New(mib, 512), func(info *iscsi.TargetInfo) {
					if secret != "" {
						opt.User = "alice"
						info.Access.Users = []iscsi.Credential{{Name: opt.User, Secret: secret}}
					}
				})
				return opt
			}

			atSource := add("source", owner, c.sourceSecret)
			atDestination := add("destination", c.initiator, c.destinationSecret)
			addr, _ := serve(t, &volumes, iscsi.Options{})
			source := dial(t, addr, "source", atSource)
			destination := dial(t, addr, "destination", atDestination)

			content := bytes.Repeat([]byte{7}, 512)
			if err := source.WriteAt(content, 0, false); err != nil {
				t.Fatal(err)
			}

			list := []byte{3: 64, 11: 28, 15: 0}
			list = append(list, naaDescriptor(t, source)...)
			list = append(list, naaDescriptor(t, destination)...)
			list = append(list, []byte{
				0:  2,
				3:  24,
				7:  1,
				11: 1,
				27: 0,
			}...) // one block from the first unit to the second

			r, err := destination.Command([]byte{0: 0x83, 13: byte(len(list)), 15: 0}, list, nil)
			if err != nil || (r.Err() == nil) != c.allowed {
				t.Errorf("the copy ended with %v, %v", err, r.Err())
			}

			got := make([]byte, 512)
			if err := destination.ReadAt(got, 0); err != nil || bytes.Equal(got, content) != c.allowed {
				t.Errorf("the destination begins with %x (%v)", got[:4], err)
			}
		})
	}
}

// The error of another unit aborts a copy. The initiator would otherwise attribute it to the unit
// that has received the command.
func TestCopyToAFullVolume(t *testing.T) {
	volumes := new(shelf).with("source", memory.New(mib, 512)).with("destination", fullDevice{memory.New(mib, 512)})
	addr, _ := serve(t, volumes, iscsi.Options{})
	source := dial(t, addr, "source", initiator.Options{})
	destination := dial(t, addr, "destination", initiator.Options{})
	list := slices.Concat([]byte{
		3:  64,
		11: 28,
		15: 0,
	}, naaDescriptor(t, source), naaDescriptor(t, destination), []byte{
		0:  2,
		3:  24,
		7:  1,
		11: 1,
		27: 0,
	})

	for receiver, want := range map[*initiator.Session]scsi.Code{source: scsi.CopyTargetFailure, destination: scsi.SpaceAllocationFailed} {
		r, err := receiver.Command([]byte{0: 0x83, 13: byte(len(list)), 15: 0}, list, nil)
		var status *initiator.StatusError
		if err != nil || !errors.As(r.Err(), &status) || status.Code() != want {
			t.Errorf("the copy ended with %v, %v, want %v", err, r.Err(), want)
		}
	}
}

type fullDevice struct{ target.Device }

func (fullDevice) WriteAt([]byte, int64, bool) error { return target.ErrNoSpace }
