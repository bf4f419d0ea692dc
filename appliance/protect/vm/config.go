package vm

import (
	"path/filepath"
	"strconv"

	"github.com/weirstor/weir/appliance/protect"
)

// Config says how to reach a VM and how to copy it.
type Config struct {
	// Owner is eight hexadecimal digits that distinguish this protection's bitmaps, jobs and files
	// from all others.
	Owner string `json:"owner"`

	// Either Libvirt and UUID, or QMP.
	Libvirt    string `json:"libvirt,omitempty"`     // URI of the daemon
	UUID       string `json:"uuid,omitempty"`        // of the domain, as 32 hexadecimal digits
	QMP        string `json:"qmp,omitempty"`         // path of the monitor's socket
	GuestAgent string `json:"guest_agent,omitempty"` // path of the agent's socket, with QMP

	Exclude []string `json:"exclude,omitempty"` // names of the disks that are not copied, such as vdb

	Names protect.DiskNames `json:"names,omitempty"` // set for the copy of a physical server; the caller applies them

	Freeze       bool   `json:"freeze,omitempty"`        // freeze the guest's file systems at the start of each round
	Scratch      string `json:"scratch"`                 // directory for the scratch files and QEMU's NBD socket
	ScratchLimit int64  `json:"scratch_limit,omitempty"` // bytes for all scratch files; 0: as long as there is free space
}

// DefaultScratch is on a disk rather than in memory, and QEMU's user can write to it.
const DefaultScratch = "/var/tmp"

// ScratchDirMax is the longest path of a scratch directory that leaves room for the name of a
// socket in it.
const ScratchDirMax = 107 - len("/weir-01234567-0123456789abcdef.sock")

// prefix starts the name of everything that this protection creates.
func (c Config) prefix() string { return "weir-" + c.Owner + "-" }

// object names a QEMU object that belongs to the disk with index i. Node names are limited to 31
// bytes.
func (c Config) object(kind string, i int) string { return c.prefix() + kind + strconv.Itoa(i) }

// nvramExport names the export of the UEFI variables.
func (c Config) nvramExport() string { return c.prefix() + nvramName }

// socketSuffix ends the name of QEMU's NBD socket.
const socketSuffix = ".sock"

// scratchPath returns the path of a round's file in the scratch directory.
func (c Config) scratchPath(round, suffix string) string {
	return filepath.Join(c.Scratch, c.prefix()+round+suffix)
}
