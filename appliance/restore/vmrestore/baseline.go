package vmrestore

import (
	"bytes"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// Baseline is a recovery point that a round has taken of the images as they are. It is not older
// than the point that is restored, and only the blocks that differ between the two need to be
// compared.
type Baseline struct {
	Point
	Halted bool // the round was that of Halt
	Starts bool // the restore starts the VM, which keeps the change tracking of a device

	// Verified is set if the images were compared in full while the VM ran, just before the round of
	// Halt. Nothing is then left to compare afterwards.
	Verified bool
}

// verified reports whether b, which may be nil, is Verified.
func (b *Baseline) verified() bool { return b != nil && b.Verified }

// volumeOf returns the volume of a disk, or nil.
func (p Point) volumeOf(name string) *rpc.VolumeState {
	if i := slices.IndexFunc(p.Disks, func(d Disk) bool { return d.Name == name }); i >= 0 {
		return p.Disks[i].Volume
	}
	return nil
}

// continues reports whether p has the disk with the same volume and size.
func (p Point) continues(d Disk) bool {
	v := p.volumeOf(d.Name)
	return bytes.Equal(v.GetVolume(), d.Volume.GetVolume()) && v.GetSize() == d.Volume.GetSize()
}

// changesSince returns the blocks in which a disk that p continues has changed since an older
// point, and its state hash at p.
func (p Point) changesSince(ctx context.Context, older Point, name string) (*blocksync.Changes, error) {
	source, err := blocksync.NewSource(p.Conn, p.ID, p.volumeOf(name), nil)
	if err != nil {
		return nil, err
	}
	changes, err := source.ChangesSince(ctx, older.ID)
	if err == nil {
		changes.State = source.State()
	}
	return changes, err
}

// evidence is what decides whether a restore may skip the blocks of an image in which no change was
// tracked.
type evidence struct {
	covered  bool // the baseline has the disk, with the same image and size
	local    bool // see vm.ShowsAllChanges
	readable bool // a round can read and stamp the image while the VM is off
	halted   bool
	starts   bool
}

// gap returns why the image must be compared in full, or "". The tracking must have lasted until
// the restore. It must also last beyond it, because the later comparison could otherwise not tell
// damage from the guest's writes.
func (e evidence) gap() string {
	switch {
	case !e.covered:
		return "it was detached, renamed or resized after the point"
	case !e.local && !e.halted:
		return "its storage or another host can change it without a trace while the VM is off"
	case !e.readable:
		return "its change tracking ends with the restore, so it cannot be compared afterwards"
	case !e.local && !e.starts:
		return "without --start, its change tracking ends with the restore, so it cannot be compared afterwards"
	}
	return ""
}

// covers reports whether a round has taken p of the image of d.
func (p Point) covers(d *disk) bool {
	return d.action == api.RestoreOverwrite && d.oldName == d.Name && p.continues(d.Disk) && d.chain.Size == d.Volume.GetSize()
}

// gap returns why b does not prove the content of a disk's image, or "".
func (b *Baseline) gap(d *disk) string {
	readable := d.direct && stampOf(d.chain) != ""
	return evidence{
		covered:  b.covers(d),
		local:    showsAllChanges(d.chain),
		readable: readable,
		halted:   b.Halted,
		starts:   b.Starts,
	}.gap()
}

// contradicts reports whether the full comparison of an image has found other content than that of
// b, which may be nil. State hashes of different schemes cannot show that.
func (b *Baseline) contradicts(d *disk) bool {
	if b == nil || !b.covers(d) {
		return false
	}
	source, err := blocksync.NewSource(b.Conn, b.ID, b.volumeOf(d.Name), nil)
	return err == nil && source.Scheme() == d.source.Scheme() && source.State() != d.difference.Found
}

// proves reports whether b, which may be nil, limits the comparison of a disk. The UEFI variables
// are too small to need that.
func (b *Baseline) proves(d *disk) bool { return b != nil && d.Name != vm.NVRAMDisk && b.gap(d) == "" }

// Besides the changes, a restore compares the partition tables and a sample of each disk. That
// notices an image that another program has wiped, encrypted or overwritten behind QEMU's back.
const (
	sampleEdgeBytes = 64 << 10
	sampleBlocks    = 64
)

// compare sets the difference of a disk whose content b proves.
func (b *Baseline) compare(ctx context.Context, p Point, d *disk, image *Image) error {
	changes, err := b.changesSince(ctx, p, d.Name)
	if err != nil {
		return err
	}

	size := d.Volume.GetSize()

	// The next round copies the changes in whole chunks, which would hide a wrong block beside them
	// from the later comparison.
	const chunk = protect.ChunkBytes
	for _, r := range changes.Ranges(size) {
		off := r.Off / chunk * chunk
		changes.Include(off, min((r.End()+chunk-1)/chunk*chunk, size)-off)
	}

	edge := min(size, sampleEdgeBytes)
	changes.Include(0, edge)
	changes.Include(size-edge, edge)

	for off := int64(0); off < size; off += max(size/sampleBlocks, leaf.BlockSize) {
		changes.Include(off, 1)
	}

	d.difference, err = d.source.CompareChanges(ctx, image, changes)
	d.assumed = err == nil
	return err
}

// Reading is the cost of reading one of the existing images in full.
type Reading struct {
	Disk  string
	Bytes int64  // at most
	Gap   string // why Sync does so even with the Baseline, or ""
}

// Readings describes the images that the plan overwrites. The newest point can stand in for that of
// b.
func (p Plan) Readings(b Baseline) (list []Reading) {
	for _, d := range p.examined {
		if d.action != api.RestoreCreate && d.Name != vm.NVRAMDisk {
			list = append(list, Reading{d.Name, d.chain.Size - d.holes, b.gap(d)})
		}
	}
	return list
}
