package vm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/shell"
)

const (
	// stepTimeout limits a sequence of calls to the hypervisor. libvirt waits up to 30 s for a busy
	// domain.
	stepTimeout = time.Minute
	// pollInterval is the delay between looks at something that QEMU completes in the background.
	pollInterval = 5 * time.Millisecond
)

const followAdvice = "its protection follows if the gateway of that host is in the same site; otherwise stop its protection here"

var (
	// errGone means that libvirt no longer knows the VM.
	errGone     = errors.New("the VM was undefined or has moved to another host; " + followAdvice)
	errMigrated = errors.New("the VM has migrated to another host, so its images here are not read; " + followAdvice)
	// errBusy ends the description of another program's operation on the VM.
	errBusy   = errors.New("rounds resume when that has ended")
	errNoDisk = errors.New("the VM has no disk that can be protected")
)

// hypervisor is a connection to the program that runs a VM. Except for inspect and running, its
// methods need a running VM.
type hypervisor interface {
	running(ctx context.Context) (bool, error)
	inspect(ctx context.Context) (inventory, error)
	// busy reports whether an operation on the whole VM is in progress, such as a backup, a
	// snapshot or a migration.
	busy(ctx context.Context) bool
	// mayCreateImages reports whether a snapshot or a backup is in progress. Both can make QEMU
	// create images.
	mayCreateImages(ctx context.Context) bool

	// monitor runs a QMP command, and agent a command of the guest agent. result may be nil.
	monitor(ctx context.Context, command string, args qmp.Args, result any) error
	agent(ctx context.Context, command string, result any) error

	// beginBackup exports the disks at socket, each under its name, as they all are at one moment.
	// scratch has the path of an empty qcow2 file for each disk. endBackup must follow even after
	// an error.
	beginBackup(ctx context.Context, socket string, disks []disk, scratch []string) error
	// endBackup ends this protection's backup, if there is one, and returns when QEMU has closed
	// the scratch files.
	endBackup(ctx context.Context) error

	setPaused(ctx context.Context, paused bool) error
	close()
}

func connect(ctx context.Context, c Config) (hypervisor, error) {
	if c.QMP != "" {
		return connectQMP(ctx, c)
	}
	return connectLibvirt(ctx, c)
}

// withHypervisor runs f with a new connection and a time limit.
func withHypervisor(ctx context.Context, c Config, f func(context.Context, hypervisor) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	h, err := connect(ctx, c)
	if err != nil {
		return err
	}
	defer h.close()
	return f(ctx, h)
}

// inventory describes a VM at one time.
type inventory struct {
	Identity string `json:"identity"` // the UUID as 32 hexadecimal digits, if the VM has one
	Disks    []disk `json:"disks"`
	NVRAM    *disk  `json:"nvram,omitempty"` // holds the UEFI variables

	Running  bool     `json:"running,omitempty"`   // QEMU exists, though it may be paused
	Paused   bool     `json:"paused,omitempty"`    // the guest's processors do not run
	ShutDown bool     `json:"shut_down,omitempty"` // the guest has shut down in an orderly way
	Uncopied []string `json:"warnings,omitempty"`  // see protect.Machine
	Warnings []string `json:"-"`
	Ending   ending   `json:"-"`
	Busy     bool     `json:"-"` // another program's operation is in progress, which may be a migration
	Devices  int      `json:"-"` // the number of QEMU's block devices, protected or not

	// The hardware: libvirt's XML, or else what QMP reveals.
	XML    string `json:"xml,omitempty"`
	Memory int64  `json:"memory,omitempty"`
	CPUs   int    `json:"cpus,omitempty"`
	Board  string `json:"board,omitempty"` // QEMU's machine type

	// With libvirt. A holder does not report them.
	parts  partFiles
	domain string // from storeddomain.Read
}

// disk is a disk of a VM.
type disk struct {
	api.SourceDisk
	Image  string `json:"image"`            // identifies the active image; its absolute path if it is local
	Format string `json:"format"`           // of that image
	Device string `json:"device,omitempty"` // QEMU's type of the guest's device, with plain QMP

	Allocated int64 `json:"-"` // bytes of data, or 0 if unknown
	Encrypted bool  `json:"-"` // by libvirt or QEMU, so a round reads the decrypted content

	// While the VM runs:
	QDev    string   `json:"-"` // the guest's device
	Node    string   `json:"-"` // QEMU's block node
	Bitmaps []bitmap `json:"-"`

	// While it is shut off:
	Element   *virt.Node     `json:"-"` // in libvirt's definition
	Socket    string         `json:"-"` // of the DiskServer through which it is read, or ""
	Opaque    string         `json:"-"` // why only QEMU can read the disk, or ""
	Backing   []layer        `json:"-"` // as far as the definition names the backing images; after inspectImage, all of them
	Files     []stampedFile  `json:"-"`
	Stored    []storedBitmap `json:"-"`
	Stamp     string         `json:"-"` // of all files of the chain
	WriteMark string         `json:"-"` // of the active image
	Changed   time.Time      `json:"-"` // no file of the chain has changed since
	OnDevice  bool           `json:"-"` // one of them is a block device or on the network, so the stamp misses the writes of other hosts
}

const passedThrough = "the guest's SCSI commands are passed through"

// skip records that a disk cannot be copied.
func (inv *inventory) skip(d disk, why string) {
	inv.Uncopied = append(inv.Uncopied, uncopiedText(d.Name, why))
}

func uncopiedText(disk, why string) string {
	return fmt.Sprintf("disk %s is not protected, because %s; to accept that, protect the VM with --exclude %s",
		disk, why, shell.Word(disk))
}

// exclude removes the named disks from an inventory that was taken over plain QMP. It does not
// modify the slices that inv had.
func (inv *inventory) exclude(names []string) {
	inv.Disks, inv.Uncopied = slices.Clone(inv.Disks), slices.Clone(inv.Uncopied)
	for _, name := range names {
		inv.Disks = slices.DeleteFunc(inv.Disks, func(d disk) bool { return d.Name == name })
		inv.Uncopied = slices.DeleteFunc(inv.Uncopied, func(text string) bool { return text == uncopiedText(name, passedThrough) })
	}
}

// stored returns inv without the properties that change with every round.
func (inv inventory) stored() *inventory {
	inv.Disks = slices.Clone(inv.Disks)
	for i := range inv.Disks {
		inv.Disks[i].Bitmaps, inv.Disks[i].Allocated = nil, 0
	}
	return &inv
}

// images returns the disks in the order of sourceDisks.
func (inv inventory) images() []disk {
	if inv.NVRAM == nil {
		return inv.Disks
	}
	return append(slices.Clip(inv.Disks), *inv.NVRAM)
}

// encrypted returns the names of the disks that libvirt or QEMU encrypts.
func (inv inventory) encrypted() (names []string) {
	for _, d := range inv.Disks {
		if d.Encrypted {
			names = append(names, d.Name)
		}
	}
	return names
}

// nvramName is the name under which the UEFI variables are copied like a disk.
const nvramName = "nvram"

// sourceDisks returns the disks, followed by the UEFI variables if there are any.
func (inv inventory) sourceDisks() []api.SourceDisk {
	var list []api.SourceDisk
	for _, d := range inv.Disks {
		list = append(list, d.SourceDisk)
	}
	if inv.NVRAM != nil {
		list = append(list, api.SourceDisk{Name: nvramName, Size: inv.NVRAM.Size, BlockSize: 512})
	}
	return list
}
