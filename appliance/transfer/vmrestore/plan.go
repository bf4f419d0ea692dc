package vmrestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"
	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target/ranges"
)

// Plan describes what Sync would do.
type Plan struct {
	Domain  string
	Missing bool // the domain is created
	Running bool
	Guarded bool   // an earlier Sync has not been released
	Stamp   string // changes when an image is written; meaningless while the VM runs or is guarded
	Disks   []api.RestoredDisk
	Notes   []string

	// Confirmation is set if the Notes list resources of the host that a domain from the cluster names. Sync needs it as Target.Confirmed.
	Confirmation string
}

// job is a Plan with everything that is needed to carry it out.
type job struct {
	Plan
	target  Target
	point   Point
	preview bool    // a Sync may be running
	domain  domain  // its root is changed to the definition after the restore
	disks   []*disk // those that get the point's content

	platform platformWork
}

// disk is a disk of the point and its image.
type disk struct {
	Disk
	element *virt.Node
	storage vm.Storage
	action  api.RestoreAction
	chain   vm.Chain
	stamp   string // of the chain; empty if the VM runs or the image is new
	newSize int64  // of the image

	source     *blocksync.Source
	difference *blocksync.Difference
	lost       ranges.Set
	written    int64
}

// Inspect returns what Sync would do, or why it would refuse. It changes nothing, reads no content, and works while the VM runs.
func Inspect(ctx context.Context, t Target, p Point) (Plan, error) {
	j := &job{target: t, point: p, preview: true}
	err := j.plan(ctx)
	if err != nil {
		return Plan{}, err
	}
	// A read-only disk may be shared, as long as it is equal to the point.
	return j.Plan, j.checkWritable(ctx, slices.DeleteFunc(slices.Clone(j.disks), func(d *disk) bool { return d.element.Find("readonly") != nil }))
}

func newJob(ctx context.Context, t Target, p Point) (*job, error) {
	j := &job{target: t, point: p}
	return j, j.plan(ctx)
}

func (j *job) plan(ctx context.Context) error {
	err := j.target.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		j.domain, j.Plan = d, Plan{Domain: cmp.Or(d.handle.Name, j.target.Name), Missing: d.root == nil, Running: d.running(), Guarded: len(d.guarded) > 0}
		prepare := j.checkDomain
		if j.Missing {
			prepare = j.newDomain
		}
		if err := prepare(l); err != nil {
			return err
		}
		if err := j.matchPlatform(ctx, l); err != nil {
			return err
		}
		return j.matchDisks(ctx, l)
	})
	if err == nil && !slices.ContainsFunc(j.disks, func(d *disk) bool { return d.Name != vm.NVRAMDisk }) {
		err = fmt.Errorf("%w: the recovery point has no disk that can be restored to VM %s", api.ErrConflict, j.Domain)
	}
	stamps := sha256.New()
	for _, d := range j.disks {
		fmt.Fprintln(stamps, d.stamp)
	}
	j.Stamp = fmt.Sprintf("%.16x", stamps.Sum(nil))
	return err
}

func (j *job) note(format string, args ...any) {
	j.Notes = append(j.Notes, fmt.Sprintf(format, args...))
}

func (j *job) checkDomain(l *libvirt.Libvirt) error {
	d := j.domain
	if !d.running() && libvirt.DomainShutoffReason(d.reason) == libvirt.DomainShutoffMigrated {
		return api.Advise(fmt.Errorf("%w: VM %s has migrated to another host, which may be using its images", api.ErrConflict, j.Domain), "restore it at that host")
	}
	if persistent, err := l.DomainIsPersistent(d.handle); err != nil {
		return err
	} else if persistent == 0 {
		return api.Advise(fmt.Errorf("%w: VM %s is transient, so libvirt forgets it when it stops", api.ErrConflict, j.Domain), "store its definition with virsh define, and try again")
	}
	saved, err := l.DomainHasManagedSaveImage(d.handle, 0)
	if saved != 0 {
		j.note("the VM's saved memory does not fit the restored disks, and is deleted; an undo does not bring it back")
	}
	for _, id := range d.root.All("genid") {
		id.Children = nil // a domain controller learns from a new generation ID that it was restored
	}
	return err
}

// matchDisks decides what happens to each disk of the domain and of the point.
func (j *job) matchDisks(ctx context.Context, l *libvirt.Libvirt) error {
	var present []string
	for _, x := range slices.DeleteFunc(j.domain.storageElements(), isRemovable) {
		s := storageOf(l, x)
		present = append(present, s.Name)
		var err error
		switch i := slices.IndexFunc(j.point.Disks, func(d Disk) bool { return d.Name == s.Name }); {
		case s.Unprotectable != "" || slices.Contains(j.target.Exclude, s.Name):
			err = j.keep(x, s, "it is not protected")
		case s.Name == vm.NVRAMDisk && i < 0:
			err = j.keep(x, s, "the recovery point has no UEFI variables")
		case i < 0:
			j.detach(ctx, x, s)
		default:
			err = j.add(ctx, &disk{Disk: j.point.Disks[i], element: x, storage: s, action: api.RestoreOverwrite})
		}
		if err != nil {
			return err
		}
	}
	for _, d := range j.point.Disks {
		switch {
		case slices.Contains(present, d.Name):
		case slices.Contains(j.target.Exclude, d.Name):
			j.note("disk %s is left out, because it is no longer protected", d.Name)
		case d.Name == vm.NVRAMDisk:
			j.note("the UEFI variables are left out, because the VM's firmware does not use them")
		default:
			if err := j.attach(ctx, l, d); err != nil {
				return err
			}
		}
	}
	return nil
}

func (j *job) keep(x *virt.Node, s vm.Storage, why string) error {
	if slices.Contains(j.domain.guarded, x) {
		return j.refuse(s, fmt.Errorf("an earlier restore may have left it half-written, but %s", why))
	}
	j.Disks = append(j.Disks, api.RestoredDisk{Name: s.Name, Action: api.RestoreKeep, Image: s.Path, Format: s.Format})
	j.note("disk %s keeps its present content, because %s", s.Name, why)
	return nil
}

func (j *job) refuse(s vm.Storage, why error) error {
	return fmt.Errorf("%w: disk %s of VM %s cannot be restored: %w", api.ErrConflict, s.Name, j.Domain, why)
}

const copyAdvice = "to restore the VM to new images instead, use: weir restore MACHINE --at POINT --as NAME"

// add examines the image of a disk, and adds the disk to the job.
func (j *job) add(ctx context.Context, d *disk) error {
	s, size := d.storage, d.Volume.GetSize()
	if s.Opaque != "" || !filepath.IsAbs(s.Path) {
		return api.Advise(j.refuse(s, errors.New(cmp.Or(s.Opaque, "it is not a local file or device"))), copyAdvice)
	}
	if was := int(d.Volume.GetBlockSize()); s.BlockSize != was {
		return api.Advise(j.refuse(s, fmt.Errorf("it has sectors of %d bytes, but had sectors of %d", s.BlockSize, was)), copyAdvice)
	}
	if err := j.examine(ctx, d); err != nil {
		return err
	}
	d.newSize = size
	switch {
	case d.action == api.RestoreCreate || d.chain.Size == size:
	case d.Name == vm.NVRAMDisk:
		return j.keep(d.element, s, "the UEFI variables of the recovery point belong to another firmware")
	case s.Format == "qcow2" || s.Format == "raw" && !isDevice(s.Path):
	case d.chain.Size > size:
		d.newSize = d.chain.Size
		j.note("%s cannot be shrunk, so only its first %s are restored", s.Path, humanize.IBytes(uint64(size)))
	default:
		return api.Advise(j.refuse(s, fmt.Errorf("%s has %d bytes, but needs %d", s.Path, d.chain.Size, size)), "enlarge it, and try again")
	}
	j.disks = append(j.disks, d)
	j.Disks = append(j.Disks, api.RestoredDisk{Name: d.Name, Action: d.action, Image: s.Path, Format: s.Format, Size: d.newSize, SizeBefore: d.chain.Size})
	return nil
}

// examine sets the chain and the stamp of d, or marks it for creation.
func (j *job) examine(ctx context.Context, d *disk) (err error) {
	s := d.storage
	if _, err := os.Lstat(s.Path); errors.Is(err, os.ErrNotExist) && d.element.Attr("type") != "block" {
		d.action, d.chain = api.RestoreCreate, vm.Chain{Own: []string{s.Path}}
		d.element.Remove(d.element.Find("backingStore"))
		return nil
	}
	d.chain, err = s.Chain(ctx)
	if err != nil {
		return api.Advise(j.refuse(s, err), "if the image is damaged or has lost its backing file, rename it and try again; the restore then creates a new one")
	}
	if !j.Running && !(j.preview && j.Guarded) {
		d.stamp, err = stampOf(ctx, d.chain)
	}
	if err != nil {
		return j.refuse(s, err)
	}
	return nil
}
