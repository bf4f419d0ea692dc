package vmrestore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/target/shell"
)

// Plan describes what Sync would do.
type Plan struct {
	Domain  string
	Missing bool // the domain is created
	Running bool
	Paused  bool   // by a user
	Guarded bool   // an earlier Sync has not been released
	Stamp   string // changes when a protected image is written, whatever the point; meaningless while the VM runs or is guarded
	Disks   []api.RestoredDisk
	Images  []string         // the sources of the domain's disks that the point has too
	Space   map[string]int64 // by directory, the bytes by which the images grow at least; only from Inspect
	Notes   []string

	// Confirmation is set if the Notes list resources of the host that a domain from the cluster
	// names. Sync needs it as Target.Confirmed.
	Confirmation string

	// StartError says why the VM would not start afterwards, which a note also does. Only Inspect
	// sets it.
	StartError error
	memory     uint64 // bytes that the start would take
	// Replaced has the present names of the disks whose images are missing or damaged.
	Replaced []string

	// HaltError says why Halt cannot stop the running VM. Only Inspect sets it.
	HaltError error
	examined  []*disk
}

// job is a Plan with everything that is needed to carry it out.
type job struct {
	Plan
	target  Target
	point   Point
	preview bool    // a Sync may be running
	domain  domain  // its root is changed to the definition after the restore
	disks   []*disk // those that get the point's content

	record    diskid.Record // of the domain before the restore
	byName    bool          // see listDisks
	models    []*virt.Node  // see findModels
	decrypted bool          // the models are a standby site's copies of encrypted disks

	since    Result // Options.Since
	fetched  Prefetched
	kept     map[string]vm.Written // from stampKept
	saved    []Saved               // from saveFormerImages
	undoLog  *UndoLog
	session  *Session
	headers  map[string]headers // by source
	cleanups []func()

	platform platformWork
}

// disk is a disk of the point and its image.
type disk struct {
	Disk
	id       string // its ID in the domain after the restore
	oldName  string // in the domain before the restore, if that has the disk
	hardware api.MachineDisk
	element  *virt.Node
	storage  vm.Storage
	action   api.RestoreAction
	chain    vm.Chain
	stamp    string // of the chain; empty if the VM runs or the image has none
	newSize  int64  // of the image
	holes    int64  // bytes that the image is known not to store; only from Inspect
	direct   bool   // qemu-nbd can read it
	clone    string // the name of another VM that has the image as a backing file
	former   bool   // the image is the disk's own, but another one had taken its place

	replaced vm.Storage // the image that a new one replaces, if qemu-nbd may be able to read it
	setAside string     // the path to which that image is renamed, if the new one takes its place

	reader *Image
	writer *writer

	source     *blocksync.Source
	difference *blocksync.Difference
	lost       ranges.Set
	written    int64
	whole      bool // the job has compared all of the image
	assumed    bool // the difference relies on a Baseline
	untracked  bool // the image has turned out to differ from the Baseline

	local      string // the localStamp before the comparison; empty once the file behind a loop device has changed
	stayedOpen bool   // the device is local, and is as a comparison in full and the later Syncs have left it
}

// Inspect returns what Sync would do, or why it would refuse. It changes nothing, locks no image,
// and works while the VM runs.
func Inspect(ctx context.Context, t Target, p Point) (Plan, error) {
	j := &job{target: t, point: p, preview: true}
	defer j.close()
	err := j.inspect(ctx)
	return j.Plan, err
}

func (j *job) inspect(ctx context.Context) error {
	if err := j.plan(ctx); err != nil {
		return err
	}

	err := j.checkWritable(ctx, slices.DeleteFunc(slices.Clone(j.disks), (*disk).mayBeShared))
	if err == nil {
		err = j.estimateSpace(ctx)
	}
	if err != nil {
		return err
	}

	j.examined, j.Paused = j.disks, j.domain.paused()
	if j.Running {
		j.HaltError = j.target.withDomain(ctx, j.target.checkHaltable)
	}
	return j.target.withLibvirt(ctx, j.checkHost)
}

// newJob returns a job that only reads. The caller closes it, also after an error.
func newJob(ctx context.Context, t Target, p Point) (*job, error) {
	j := &job{target: t, point: p}
	return j, j.plan(ctx)
}

func (j *job) plan(ctx context.Context) error {
	writes := j.session != nil
	j.session, j.headers = cmp.Or(j.session, &Session{}), map[string]headers{}

	err := j.target.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		j.domain, j.Plan = d, Plan{
			Domain:  cmp.Or(d.handle.Name, j.target.Name),
			Missing: d.root == nil,
			Running: d.running(),
			Guarded: len(d.guarded) > 0,
		}

		if writes {
			if err := j.resumeSession(ctx, l); err != nil {
				return err
			}
		}

		j.Stamp = j.stampDomain(ctx, l)
		j.findModels(l)
		prepare := j.checkDomain
		if j.Missing {
			prepare = j.newDomain
		}
		if err := prepare(l); err != nil {
			return err
		}
		if len(j.models) == 0 {
			j.models = diskid.Elements(j.domain.root)
		}
		if err := j.matchPlatform(ctx, l); err != nil {
			return err
		}
		return j.matchDisks(ctx, l)
	})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(j.disks, func(d *disk) bool { return d.Name != vm.NVRAMDisk }) {
		return fmt.Errorf("%w: the recovery point has no disk that can be restored to VM %s", api.ErrConflict, j.Domain)
	}
	if err := j.findClones(ctx); err != nil {
		return err
	}
	return j.examineDisks(ctx)
}

func (j *job) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(j.Notes, text) {
		j.Notes = append(j.Notes, text)
	}
}

func (j *job) checkDomain(l *libvirt.Libvirt) error {
	d := j.domain
	if !d.running() && !j.target.Returned && libvirt.DomainShutoffReason(d.reason) == libvirt.DomainShutoffMigrated {
		return api.Advise(fmt.Errorf("%w: VM %s has migrated to another host, which may be using its images", api.ErrConflict, j.Domain), "restore it at that host")
	}

	if persistent, err := l.DomainIsPersistent(d.handle); err != nil {
		return err
	} else if persistent == 0 {
		return api.WithAdvice(fmt.Errorf("%w: VM %s is transient, so libvirt forgets it when it stops", api.ErrConflict, j.Domain),
			api.Steps(api.Step("store its definition with", "virsh define FILE"), "then try again"))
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

func (j *job) refuse(s vm.Storage, why error) error {
	return fmt.Errorf("%w: disk %s of VM %s cannot be restored: %w", api.ErrConflict, s.Name, j.Domain, why)
}

// refuseInPlace refuses a disk because of the way in which this host defines or uses it.
func (j *job) refuseInPlace(s vm.Storage, why error) error {
	if j.target.ForFailback {
		return api.WithAdvice(j.refuse(s, why), api.Step("correct the definition on this host",
			shell.Join("virsh", "-c", j.target.Libvirt, "edit", j.Domain)))
	}
	return api.WithAdvice(j.refuse(s, why), api.Step("to restore the VM to new images instead, use", "weir restore MACHINE --at POINT --as NAME"))
}
