package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/weirstor/weir/appliance/protect/server/host"
)

// diskRef identifies a disk across reboots.
type diskRef struct {
	Name   string `json:"name,omitempty"` // in its volume's name: the device's name when it was first protected
	Device string `json:"device"`         // identifies the disk only in the settings of release 0.3.0, if there is no ID
	ID     string `json:"id,omitempty"`

	// These fields describe a disk without an ID as it was last seen.
	Attachment string `json:"attachment,omitempty"`
	Port       string `json:"port,omitempty"`
	Signature  string `json:"signature,omitempty"`
}

// is reports whether r refers to d. After a reboot, a disk without an ID matches only once inventory.locate has found it.
func (r diskRef) is(d host.Disk) bool {
	switch {
	case r.ID != "" || d.ID != "":
		return r.ID == d.ID
	case r.Attachment != "":
		return r.Attachment == d.Attachment
	}
	return r.Device == d.Device
}

// locate returns s with up-to-date references to the disks that have no ID. The reference to a disk that cannot be recognized stays as
// it is, so that disk counts as missing.
func (inv inventory) locate(h host.Host, s selection) selection {
	refs := slices.Concat(s.Disks, s.LeftOut)
	for i, ref := range refs {
		if ref.ID != "" {
			continue
		}
		at := slices.IndexFunc(inv.disks, ref.is)
		if at >= 0 && slices.ContainsFunc(refs[:i], func(other diskRef) bool { return other.is(inv.disks[at]) }) {
			continue // another disk has taken its kernel name
		}
		if at >= 0 && ref.Attachment != "" && i >= len(s.Disks) {
			continue // reading a disk that is left out would keep it from spinning down
		}
		if at < 0 && ref.Attachment != "" {
			at = inv.recognize(h, ref, refs)
		}
		if at < 0 {
			continue
		}
		d := inv.disks[at]
		refs[i].Device, refs[i].Attachment, refs[i].Port = d.Device, d.Attachment, d.Port
		if signature, err := readSignature(h, d); err == nil { // the round reports an unreadable disk
			refs[i].Signature = signature
		}
	}
	s.Disks, s.LeftOut = slices.Clip(refs[:len(s.Disks)]), refs[len(s.Disks):]
	return s
}

// recognize returns the index of the one disk that has the signature of ref, or -1. If the signature is absent or not unique, as with
// cloned disks, the port must match too.
func (inv inventory) recognize(h host.Host, ref diskRef, all []diskRef) int {
	var candidates []int
	for i, d := range inv.disks {
		if other, _ := refOf(all, d); other.Attachment != "" || d.ID != "" {
			continue
		}
		if signature, err := readSignature(h, d); err == nil && signature == ref.Signature {
			candidates = append(candidates, i)
		}
	}
	shared := slices.ContainsFunc(all, func(other diskRef) bool { return other != ref && other.Signature == ref.Signature })
	if ref.Signature == "" || shared || len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(i int) bool { return inv.disks[i].Port != ref.Port })
	}
	if len(candidates) != 1 {
		return -1
	}
	return candidates[0]
}

// signatures says where partition tables, volume managers and file systems keep their magic bytes and their unique IDs.
var signatures = []struct {
	kind, magic          string
	magicAt, idAt, idLen int
}{
	{"gpt", "EFI PART", 512, 512 + 56, 16},
	{"gpt", "EFI PART", 4096, 4096 + 56, 16},
	{"lvm", "LABELONE", 512, 512 + 32, 32},
	{"md", "\xfc\x4e\x2b\xa9", 4096, 4096 + 168, 16}, // the member's UUID in metadata 1.2
	{"luks", "LUKS\xba\xbe", 0, 168, 36},
	{"xfs", "XFSB", 0, 32, 16},
	{"btrfs", "_BHRfS_M", 65536 + 64, 65536 + 267, 16}, // the member's UUID
	{"ext", "\x53\xef", 1024 + 56, 1024 + 104, 16},
	{"mbr", "\x55\xaa", 510, 440, 4},
}

const signatureBytes = 68 << 10

// readSignature returns the ID that a disk has in its content, or "" if it has none.
func readSignature(h host.Host, d host.Disk) (string, error) {
	f, err := openDisk(h, d)
	if err != nil {
		return "", err
	}
	defer f.Close()
	start := make([]byte, signatureBytes)
	if _, err := f.ReadAt(start, 0); err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	for _, s := range signatures {
		id := start[s.idAt:][:s.idLen]
		if bytes.HasPrefix(start[s.magicAt:], []byte(s.magic)) && len(bytes.Trim(id, "\x00")) > 0 {
			return fmt.Sprintf("%s:%x", s.kind, id), nil
		}
	}
	return "", nil
}
