package protectservice

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// disksMax limits the disks of one machine.
const disksMax = 128

func (m *machine) volumeName(disk string) string { return api.MachineVolume(m.name, disk) }

// reserve keeps hosts from attaching the group's volumes, which may hold part of a round at any
// time.
func (m *machine) reserve(ctx context.Context) error {
	for _, v := range m.path.Volumes() {
		if err := m.sys.Reserve(ctx, v.ID().UUID); err != nil {
			return err
		}
	}
	return nil
}

// checkReusable returns an error unless rounds may overwrite the volumes that the group already
// has.
func (m *machine) checkReusable(reuse bool) error {
	volumes := m.path.Volumes()
	for _, v := range volumes {
		if !strings.HasPrefix(v.Name(), m.volumeName("")) {
			return api.Advise(fmt.Errorf("%w: group %s exists, and its volume %s is not named like a disk of the machine", api.ErrConflict, m.name, v.Name()),
				"protect the machine under another name")
		}
		if v.Image() != "" {
			return api.Advise(fmt.Errorf("%w: volume %s is the image %s, which the copy would overwrite", api.ErrConflict, v.Name(), v.Image()),
				"restore the group without --disk, or protect the machine under another name")
		}
	}

	if len(volumes) > 0 && !reuse {
		return api.Advise(fmt.Errorf("%w: group %s already has volumes, which the machine's disks would overwrite", api.ErrConflict, m.name),
			"if they are an earlier copy of this machine, add --reuse; otherwise protect it under another name")
	}

	return m.sys.CheckFirstSync(volumes...)
}

// checkDisks returns an error unless every disk can have a volume.
func (m *machine) checkDisks(groups volumeNames, disks []api.SourceDisk) error {
	if len(disks) == 0 || len(disks) > disksMax {
		return api.At("disks", fmt.Errorf("%w: machine %s has %d disks, but must have 1 to %d", api.ErrInvalid, m.name, len(disks), disksMax))
	}

	for i, d := range disks {
		name := m.volumeName(d.Name)
		if err := config.CheckVolumeName(name); err != nil {
			return api.At("disks", fmt.Errorf("%w: disk %q: %w", api.ErrInvalid, d.Name, err))
		}
		if d.Name == "" || hasDisk(disks[:i], d.Name) {
			return api.At("disks", fmt.Errorf("%w: the disk name %q is empty or used twice", api.ErrInvalid, d.Name))
		}

		if d.BlockSize != 512 && d.BlockSize != 4096 || d.Size <= 0 || d.Size%int64(d.BlockSize) != 0 {
			return api.At("disks", fmt.Errorf("%w: disk %s has %d bytes in sectors of %d, but must consist of whole sectors of 512 or 4096 bytes",
				api.ErrInvalid, d.Name, d.Size, d.BlockSize))
		}

		switch v := group.VolumeIn(m.path, name); {
		case v == nil:
			if err := groups.CheckDiskNameFree(name, m.name); err != nil {
				return fmt.Errorf("disk %s: %w", d.Name, err)
			}
		case !fits(d, v) && m.sys.CutoverRunning():
			return fmt.Errorf("%w: disk %s has shrunk or changed its sector size during the cutover", api.ErrConflict, d.Name)
		}
	}

	return nil
}

// fits reports whether v can hold the copy of d. A volume can only grow.
func fits(d api.SourceDisk, v *intercept.Volume) bool {
	return v.Size() <= d.Size && v.BlockSize() == d.BlockSize
}

// noteIntact records that all volumes show the last sealed round, if that is so. It is called
// before a round begins.
func (m *machine) noteIntact() {
	if m.path.RoundOpen() {
		return
	}
	intact := make(map[ident.VolumeID]bool)
	for _, v := range m.path.Volumes() {
		intact[v.ID()] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intact = intact
}

// noteReturnedDisks durably clears the mark of removed disks that are back, before a round writes
// to their volumes.
func (m *machine) noteReturnedDisks(disks []api.SourceDisk) error {
	returned := func(d diskRecord) bool { return d.Removed && hasDisk(disks, d.Name) }
	if !slices.ContainsFunc(m.stored.Load().Disks, returned) {
		return nil
	}

	return m.change(func(r *record) {
		r.Disks = slices.Clone(r.Disks)
		for i, d := range r.Disks {
			if returned(d) {
				r.Disks[i].Removed, r.Disks[i].Reason = false, "disk "+d.Name+" was attached again"
			}
		}
	})
}

func hasDisk(disks []api.SourceDisk, name string) bool {
	return slices.ContainsFunc(disks, func(d api.SourceDisk) bool { return d.Name == name })
}

// volumeFor returns the volume of a disk that checkDisks has accepted. It creates, grows or
// replaces the volume if necessary.
func (m *machine) volumeFor(ctx context.Context, d api.SourceDisk) (*intercept.Volume, error) {
	name, size := m.volumeName(d.Name), humanize.IBytes(uint64(d.Size))
	v := group.VolumeIn(m.path, name)
	if v == nil || m.diskOf(v) != d {
		m.path.BeginRound()
	}

	if v != nil && !fits(d, v) {
		if err := m.path.DeleteVolume(name); err != nil {
			return nil, apierr.FromVolume(err)
		}
		v = nil
		m.sys.Event("warning", "machine.disk_replaced", fmt.Sprintf("disk %s of machine %s has shrunk or changed its sector size, so volume %s is replaced; "+
			"earlier recovery points keep the old volume", d.Name, m.name, name))
	}

	var err error
	switch {
	case v == nil:
		id := ident.NewVolumeID()
		if err := m.sys.InheritAccess(ctx, id.UUID, name); err != nil {
			return nil, fmt.Errorf("copying the access rules of volume %s: %w", name, err)
		}

		_ = m.sys.Reserve(ctx, id.UUID) // nobody can have attached a new ID

		if v, err = m.path.CreateVolume(intercept.VolumeSpec{
			ID:        id,
			Name:      name,
			Size:      d.Size,
			BlockSize: d.BlockSize,
		}); err != nil {
			m.sys.Unreserve(id.UUID)
			return nil, apierr.FromVolume(err)
		}

		m.sys.RecordVolumes()
		m.sys.Event("info", "machine.disk_added", fmt.Sprintf("disk %s of machine %s (%s) is copied to the new volume %s", d.Name, m.name, size, name))
	case v.Size() < d.Size:
		if err := v.Resize(d.Size); err != nil {
			return nil, apierr.FromVolume(err)
		}
		m.sys.Event("info", "machine.disk_grown", fmt.Sprintf("disk %s of machine %s has grown to %s, and so has volume %s", d.Name, m.name, size, name))
	}

	return v, v.SetCached(true) // the seal makes the round durable
}

// plan says what a round must send for disk d, whose volume is v.
func (r *record) plan(d api.SourceDisk, v *intercept.Volume) api.RoundDisk {
	out := api.RoundDisk{SourceDisk: d}
	switch was, known := r.disk(d.Name); {
	case r.First == 0:
		out.Reason = "this is the first copy"
	case !known || was.Volume != v.ID().UUID:
		out.Reason = "disk " + d.Name + " is new"
	case was.Size != d.Size:
		out.Reason = "disk " + d.Name + " has grown"
	default:
		out.Since, out.Reason = was.Since, was.Reason
	}

	return out
}
