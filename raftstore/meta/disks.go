package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxDisks is the maximum number of standby disks in a cluster.
const MaxDisks = 1 << 16

// apply is idempotent: adding an identical disk again succeeds.
func (m *AddDisk) apply(s *State, _ uint64) Result {
	d := m.Disk
	if d.ID.IsZero() || d.Volume.IsZero() || d.Kind == "" || d.Place == "" {
		return refuse(rpc.ErrBadRequest, "disk %+v", d)
	}
	if _, err := s.group(d.Group); err != nil {
		return Result{Err: err}
	}
	if _, ok := s.Members.nodes[d.Node]; !ok {
		return refuse(rpc.ErrUnknown, "node %q", d.Node)
	}

	for _, o := range s.Disks.byID {
		if o == d {
			return Result{}
		}
		if o.ID == d.ID || o.Node == d.Node && o.Kind == d.Kind && o.Place == d.Place {
			return refuse(rpc.ErrExists, "disk %s is already a standby disk of %s at %s:%s", o.ID, o.VolumeName, o.Node, o.Place)
		}
	}

	if len(s.Disks.byID) == MaxDisks {
		return refuse(rpc.ErrFull, "%d disks", MaxDisks)
	}

	s.Disks.byID[d.ID] = d
	return Result{Disks: true, Changed: []ident.GroupID{d.Group}}
}

func (m *RemoveDisk) apply(s *State, _ uint64) Result {
	d, ok := s.Disks.byID[m.ID]
	if !ok {
		return refuse(rpc.ErrUnknown, "disk %s", m.ID)
	}
	delete(s.Disks.byID, m.ID)
	return Result{Disks: true, Changed: []ident.GroupID{d.Group}}
}

// Disk is a standby disk: a disk at the destination that is kept up to date with a volume.
type Disk struct {
	ID         ident.UUID
	Group      ident.GroupID
	Volume     ident.VolumeID
	VolumeName string
	Node       string // the node's name, not its ID
	Kind       string
	Place      string
	Policy     string
}

func (d *Disk) code(c *coder) {
	c.fixed(d.ID[:])
	c.fixed(d.Group.UUID[:])
	c.fixed(d.Volume.UUID[:])
	for _, s := range []*string{&d.VolumeName, &d.Node, &d.Kind, &d.Place, &d.Policy} {
		c.text(s, MaxTextBytes)
	}
}

// Disks are the standby disks of all groups.
type Disks struct{ byID map[ident.UUID]Disk }

// All returns the disks sorted by ID.
func (ds *Disks) All() []Disk {
	return sorted(ds.byID, func(a, b Disk) int { return slices.Compare(a.ID[:], b.ID[:]) })
}

// Get returns the disk with the given ID.
func (ds *Disks) Get(id ident.UUID) (Disk, bool) {
	d, ok := ds.byID[id]
	return d, ok
}
