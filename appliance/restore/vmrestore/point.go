package vmrestore

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// Point is a machine at a recovery point.
type Point struct {
	Conn       grpc.ClientConnInterface // to the provider cluster
	ID         *rpc.Point
	Definition api.MachineDefinition
	Disks      []Disk

	// Two stored domains, either of which may be empty. A missing VM gets Domain, which comes from
	// the cluster, or else Known, which is the gateway's own copy.
	Domain, Known string

	volumes []*rpc.VolumeState
}

// volume returns the complete volume with a name, or nil.
func (p Point) volume(name string) *rpc.VolumeState {
	for _, v := range p.volumes {
		if v.GetName() == name && !v.GetPartial() {
			return v
		}
	}
	return nil
}

// Disk is a disk at a recovery point.
type Disk struct {
	Name   string // its target in the domain, such as vda, or vm.NVRAMDisk
	Volume *rpc.VolumeState
	Near   blocksync.Reader // optional local content, which is used where its hashes match
}

// NewPoint returns the machine at the point that info describes. definition is the stored form of
// its hardware, and may be empty.
func NewPoint(conn grpc.ClientConnInterface, info *rpc.PointInfo, machine string, definition []byte) (p Point, err error) {
	p.Conn, p.ID = conn, info.GetPoint()
	if len(definition) > 0 {
		if p.Definition, err = machinedef.Decode(definition); err != nil {
			return p, err
		}
	}

	p.Domain, p.volumes = p.Definition.Domain, info.GetVolumes()

	for _, v := range info.GetVolumes() {
		name := strings.TrimPrefix(v.GetName(), api.MachineVolume(machine, ""))
		// The volume of a disk that was removed from the machine stays in later points.
		attached := len(p.Definition.Disks) == 0 || name == vm.NVRAMDisk && (p.Domain == "" || p.Definition.UEFIVariables != "") ||
			slices.ContainsFunc(p.Definition.Disks, func(d api.MachineDisk) bool { return d.Volume == v.GetName() })
		switch {
		case ident.IsIncoming(v.GetName()) || !attached || name == platform.CodeName || name == platform.TPMName:
		case v.GetPartial():
			return p, api.Advise(fmt.Errorf("%w: the first copy of disk %s was not complete at point %d", api.ErrConflict, name, p.ID.GetEnd()), "choose a later point")
		default:
			p.Disks = append(p.Disks, Disk{Name: name, Volume: v})
		}
	}

	return p, nil
}

// Target is the domain to restore.
type Target struct {
	Libvirt   string   `json:"libvirt"`             // URI of the daemon
	UUID      string   `json:"uuid"`                // 32 hexadecimal digits; the domain is found by it, or created with it
	Name      string   `json:"name"`                // for a domain that must be created
	Directory string   `json:"directory,omitempty"` // for new images; by default that of the first disk, or else libvirt's pool "default"
	Exclude   []string `json:"exclude,omitempty"`   // the disks that are left as they are
	CopyOf    string   `json:"copy_of,omitempty"`   // UUID of the original, if the domain is a copy beside it
	Scratch   string   `json:"scratch,omitempty"`   // the directory in which QEMU may create sockets
	Only      []string `json:"only,omitempty"`      // if set, the disks of the point to restore; all other disks are left as they are

	Autostart   bool `json:"-"` // a domain that must be created starts with its host
	ForFailback bool `json:"-"` // unlike Failback, it is also set before the images are saved

	// In a failback, every disk of the point gets a place, and only the Saved images and those that
	// have the guard are overwritten.
	Failback bool     `json:"-"`
	Saved    []string `json:"-"` // Plan.Images for the point that was passed to SaveDifferences

	Confirmed string `json:"confirmed,omitempty"` // the Plan.Confirmation that an administrator has accepted
	Returned  bool   `json:"returned,omitempty"`  // the machine was taken over from a lost host, to which the domain may have migrated
}
