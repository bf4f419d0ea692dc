package server

import (
	"errors"
	"io"
	"slices"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/classify/fs/layout"
)

// diskRef identifies a disk across reboots.
type diskRef struct {
	Name   string `json:"name,omitempty"` // in its volume's name: the device's name when it was first protected
	Device string `json:"device"`         // identifies the disk only in the settings of release 0.3.0, if there is no ID
	ID     string `json:"id,omitempty"`

	// These fields describe a disk without an ID as it was last seen.
	Attachment string `json:"attachment,omitempty"`
	Port       string `json:"port,omitempty"`

	Signature string `json:"signature,omitempty"` // the ID in its content, which a restore copies to a replacement disk
}

// is reports whether r refers to d. After a reboot, a disk without an ID matches only once
// inventory.locate has found it.
func (r diskRef) is(d host.Disk) bool {
	switch {
	case r.ID != "" || d.ID != "":
		return r.ID == d.ID
	case r.Attachment != "":
		return r.Attachment == d.Attachment
	}
	return r.Device == d.Device
}

// hasOwnDisk reports whether one of the protected disks is the same hardware as before, and not a
// copy. A disk without an ID must be connected to the same port.
func (s selection) hasOwnDisk(h host.Host) bool {
	disks, _ := h.Disks() // none is recognized after an error
	return slices.ContainsFunc(disks, func(d host.Disk) bool {
		return slices.ContainsFunc(s.Disks, func(r diskRef) bool { return r.is(d) || (r.Port != "" && r.Port == d.Port) })
	})
}

// locate returns s with up-to-date references to the disks. The reference to a disk that cannot be
// recognized stays as it is, so that disk counts as missing.
func (inv inventory) locate(h host.Host, s selection) selection {
	refs := slices.Concat(s.Disks, s.LeftOut)
	for i, ref := range refs {
		at := slices.IndexFunc(inv.disks, ref.is)
		if at >= 0 && slices.ContainsFunc(refs[:i], func(other diskRef) bool { return other.is(inv.disks[at]) }) {
			continue // another disk has taken its kernel name
		}
		if i >= len(s.Disks) && (ref.ID != "" || at >= 0 && ref.Attachment != "") {
			continue // reading a disk that is left out would keep it from spinning down
		}
		if at < 0 && (ref.Attachment != "" || ref.Signature != "") {
			at = inv.recognize(h, ref, refs)
		}
		if at < 0 {
			continue
		}

		d := inv.disks[at]
		refs[i] = diskRef{Name: ref.Name, Device: d.Device, ID: d.ID, Signature: ref.Signature}
		if d.ID == "" {
			refs[i].Attachment, refs[i].Port = d.Attachment, d.Port
		}
		if signature, err := readSignature(h, d); err == nil { // the round reports an unreadable disk
			refs[i].Signature = signature
		}
	}

	s.Disks, s.LeftOut = slices.Clip(refs[:len(s.Disks)]), refs[len(s.Disks):]
	return s
}

// recognize returns the index of the one unknown disk that has the signature of ref, or -1. If the
// signature is absent or not unique, as with cloned disks, the disk must have no ID, and its port
// must match too.
func (inv inventory) recognize(h host.Host, ref diskRef, all []diskRef) int {
	var candidates []int
	for i, d := range inv.disks {
		if other, known := refOf(all, d); known && (other.Attachment != "" || d.ID != "") {
			continue
		}
		if signature, err := readSignature(h, d); err == nil && signature == ref.Signature {
			candidates = append(candidates, i)
		}
	}

	shared := slices.ContainsFunc(all, func(other diskRef) bool { return other != ref && other.Signature == ref.Signature })
	if ref.Signature == "" || shared || len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(i int) bool { return ref.ID != "" || inv.disks[i].ID != "" || inv.disks[i].Port != ref.Port })
	}
	if len(candidates) != 1 {
		return -1
	}
	return candidates[0]
}

// readSignature returns the ID that a disk has in its content, or "" if it has none.
func readSignature(h host.Host, d host.Disk) (string, error) {
	f, err := openDisk(h, d)
	if err != nil {
		return "", err
	}
	defer f.Close()
	start := make([]byte, layout.ContentIDBytes)
	if _, err := f.ReadAt(start, 0); err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return layout.ContentID(start), nil
}
