package recipe

import (
	"slices"
	"strings"
)

// Kind is a kind of host together with its protocol. Its values are the IDs of [api.AttachRecipe],
// and those of the flag --for of weir volume attach.
type Kind string

// The kinds of host.
const (
	LinuxISCSI   Kind = "linux-iscsi"
	LinuxNBD     Kind = "linux-nbd"
	Multipath    Kind = "multipath"
	Windows      Kind = "windows"
	ESXi         Kind = "esxi"
	QEMU         Kind = "qemu"
	Libvirt      Kind = "libvirt"
	LibvirtISCSI Kind = "libvirt-iscsi"

	libvirtSecret Kind = "libvirt-secret" // a part of the steps for libvirt over iSCSI
	noHost        Kind = "none"           // explains why no host can attach the volume
)

// Kinds lists the kinds that a user can choose, in the order in which they are shown.
var Kinds = []Kind{LinuxISCSI, Multipath, LinuxNBD, Windows, ESXi, QEMU, Libvirt, LibvirtISCSI}

// titles are the beginnings of the field On of each kind's steps.
var titles = map[Kind]string{
	LinuxISCSI:    "Linux over iSCSI",
	Multipath:     "Linux with dm-multipath",
	LinuxNBD:      "Linux over NBD",
	Windows:       "Windows",
	ESXi:          "ESXi",
	QEMU:          "QEMU",
	Libvirt:       "libvirt",
	LibvirtISCSI:  "libvirt over iSCSI",
	libvirtSecret: "libvirt's CHAP secret",
	noHost:        "No host can attach it",
}

// Title returns the kind's name for users.
func (k Kind) Title() string { return titles[k] }

// kindOf returns the kind with the longest title that begins on. An api.HostSteps has no ID.
func kindOf(on string) (found Kind) {
	for kind, title := range titles {
		if strings.HasPrefix(on, title) && len(title) > len(found.Title()) {
			found = kind
		}
	}
	return found
}

func (k Kind) isVM() bool { return slices.Contains([]Kind{QEMU, Libvirt, LibvirtISCSI}, k) }
