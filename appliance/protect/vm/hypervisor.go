package vm

import (
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

const (
	// stepTimeout limits a sequence of calls to the hypervisor. libvirt waits up to 30 s for a busy domain.
	stepTimeout = time.Minute
	// pollInterval is the delay between looks at something that QEMU completes in the background.
	pollInterval = 5 * time.Millisecond
)

// errGone means that libvirt no longer knows the VM, or has migrated it.
var errGone = errors.New("the VM was undefined or has moved to another host; stop its protection here, and protect it where it runs")

// hypervisor is a connection to the program that runs a VM. Except for inspect and running, its methods need a running VM.
type hypervisor interface {
	running(ctx context.Context) (bool, error)
	inspect(ctx context.Context) (inventory, error)

	// monitor runs a QMP command, and agent a command of the guest agent. result may be nil.
	monitor(ctx context.Context, command string, args qmp.Args, result any) error
	agent(ctx context.Context, command string, result any) error

	// beginBackup exports the disks at socket, each under its name, as they all are at one moment. scratch has the path of
	// an empty qcow2 file for each disk. endBackup must follow even after an error.
	beginBackup(ctx context.Context, socket string, disks []disk, scratch []string) error
	// endBackup ends this protection's backup, if there is one, and returns when QEMU has closed the scratch files.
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
	Warnings []string `json:"warnings,omitempty"`

	// The hardware: libvirt's XML, or else what QMP reveals.
	XML    string `json:"xml,omitempty"`
	Memory int64  `json:"memory,omitempty"`
	CPUs   int    `json:"cpus,omitempty"`
	Board  string `json:"board,omitempty"` // QEMU's machine type
}

// disk is a disk of a VM.
type disk struct {
	api.SourceDisk
	Image  string `json:"image"`            // identifies the active image; its absolute path if it is local
	Format string `json:"format"`           // of that image
	Device string `json:"device,omitempty"` // QEMU's type of the guest's device, with plain QMP

	Node      string   `json:"-"` // QEMU's block node
	Bitmaps   []bitmap `json:"-"`
	Snapshots bool     `json:"-"` // the image has internal snapshots
	Storable  bool     `json:"-"` // the image can store bitmaps
	Stamp     string   `json:"-"` // of the image, if the VM is shut off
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
