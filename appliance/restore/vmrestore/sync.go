package vmrestore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// Options are the optional inputs of Sync.
type Options struct {
	// Since is the result of the previous Sync, for an older point that is still pinned. The work
	// then depends only on the changes between the points. An image that was written in between is
	// compared in full.
	Since Result
	// Stamp is a Plan.Stamp. Sync refuses a domain without the guard whose images were written
	// since.
	Stamp string
	// Baseline is the content of the images that have Stamp. It may be nil, and is ignored for a
	// domain with the guard.
	Baseline *Baseline
	// Fetched is the result of Prefetch.
	Fetched Prefetched
	// Session keeps the disks open for the next Sync. Without it, a network disk is compared in
	// full each time.
	Session *Session
	// Recheck compares those disks in full that can change without a trace on this host.
	Recheck bool
	// UndoLog saves all that is overwritten.
	UndoLog *UndoLog
	// Salvage accepts zeroes in place of lost blocks.
	Salvage  bool
	Progress func(api.Progress)
}

// Result describes images that are equal to a point.
type Result struct {
	Point    ident.Point           `json:"point"`
	Images   map[string]ImageState `json:"images,omitempty"` // by disk
	Compared int64                 `json:"compared"`         // bytes
	Written  int64                 `json:"written"`          // bytes
	Received int64                 `json:"received"`         // compressed bytes
	Lost     api.VolumeRanges      `json:"lost,omitempty"`

	Disks     []api.RestoredDisk `json:"-"` // as in the Plan, with the images that were really used
	Saved     []Saved            `json:"-"` // from the images that the VM had not been using
	Assumed   []string           `json:"-"` // the disks that were not compared in full, because of the Baseline
	Untracked []string           `json:"-"` // the disks that differed from the Baseline, and were therefore compared in full

	paths    map[string]string // from restoredPaths
	kept     map[string]vm.Written
	unshared map[string]bool // the sources on which no other drive depends
}

// ImageState identifies the content of an image.
type ImageState struct {
	Stamp  string      `json:"stamp"`
	State  leaf.State  `json:"state"`
	Scheme leaf.Scheme `json:"scheme,omitzero"` // of State
}

// progressFunc receives progress. It may be nil.
type progressFunc func(api.Progress)

func (f progressFunc) report(verb string, d *disk, done, total int64) {
	if f != nil {
		f(api.Progress{What: verb + " disk " + d.Name, Done: min(done, total), Total: total, Unit: "bytes"})
	}
}

// Sync makes the disks of a domain equal to a point. On success they are on stable storage, and the
// domain has the guard. After an error, the domain either has the guard or is unchanged.
func Sync(ctx context.Context, t Target, p Point, opt Options) (Result, error) {
	if opt.Session == nil {
		opt.Session = &Session{}
		defer opt.Session.Close()
	}

	opt.Session.mu.Lock()
	defer opt.Session.mu.Unlock()

	j := &job{target: t, point: p, session: opt.Session, since: opt.Since, undoLog: opt.UndoLog, fetched: opt.Fetched}
	defer j.close()

	if err := j.plan(ctx); err != nil {
		return Result{}, err
	}
	if j.Running || !j.Guarded && opt.Stamp != "" && opt.Stamp != j.Stamp {
		return Result{}, j.changedError()
	}
	if j.Guarded || opt.Stamp == "" {
		opt.Baseline = nil
	}

	j.kept = j.stampKept(opt.Baseline)
	if err := j.checkConfirmed(); err != nil {
		return Result{}, err
	}
	if err := j.undoLog.begin(j); err != nil {
		return Result{}, err
	}

	unguard, err := j.guardUnstamped(ctx)
	if err != nil {
		return Result{}, err
	}

	changing, err := j.compareDisks(ctx, opt)
	if err == nil {
		err = j.check(ctx, changing, opt)
	}
	if err == nil {
		err = j.preparePlatform(opt)
	}
	if err == nil {
		err = j.undoLog.preserve(ctx, j, j.disks, opt.Progress)
	}
	if err == nil {
		err = j.saveFormerImages(ctx, changing, opt.Progress)
	}
	if err == nil {
		err = j.openWriters(ctx, changing)
	}
	if err == nil {
		err = noreturn.Pass(ctx)
	}

	if err != nil {
		j.unlockUnguarded()
		return Result{}, cmp.Or(unguard(), err)
	}

	if err := j.guard(ctx); err != nil {
		j.unlockUnguarded()
		return Result{}, err
	}

	for _, d := range changing {
		if err := j.checkOtherWrites(d); err != nil {
			return Result{}, err
		}
		if err := j.write(ctx, d, opt.Progress); err != nil {
			return Result{}, fmt.Errorf("restoring disk %s to %s: %w", d.Name, d.storage.Place(), cmp.Or(ctx.Err(), err))
		}
	}

	if err := j.writeTPM(); err != nil {
		return Result{}, fmt.Errorf("restoring the TPM: %w", err)
	}
	return j.finish(ctx, changing, opt)
}

// compareDisks returns the disks that differ from the point.
func (j *job) compareDisks(ctx context.Context, opt Options) (changing []*disk, _ error) {
	for _, d := range j.disks {
		if d.unstamped() && !d.mayBeShared() { // the next Sync relies on the session, even if nothing is written
			if err := j.openWriter(ctx, d, 0); err != nil {
				return nil, err
			}
		}
		if err := j.compare(ctx, d, j.nearOf(ctx, d), opt); err != nil {
			return nil, fmt.Errorf("comparing disk %s: %w", d.Name, cmp.Or(ctx.Err(), err))
		}
	}

	// If no change was tracked, the reason for the restore can only be one that the tracking has
	// missed.
	idle := !slices.ContainsFunc(j.disks, func(d *disk) bool { return d.Name != vm.NVRAMDisk && d.differs() })
	for _, d := range j.disks {
		if idle && d.assumed && !opt.Baseline.verified() {
			if err := j.compareWhole(ctx, d, opt); err != nil {
				return nil, fmt.Errorf("comparing disk %s: %w", d.Name, cmp.Or(ctx.Err(), err))
			}
		}

		if !d.differs() {
			continue
		}

		if d.clone != "" {
			if err := j.leaveTemplate(ctx, d, opt); err != nil {
				return nil, err
			}
		}

		if d.action == api.RestoreAttach && !d.former && !showsAllChanges(d.chain) && !j.target.Failback {
			return nil, api.Advise(j.refuse(d.storage, fmt.Errorf("%s differs from the point, and may have been put to another use since a restore detached it", d.storage.Place())),
				"to have it saved and overwritten, attach it to the VM, and try again")
		}

		changing = append(changing, d)
	}

	return changing, nil
}

func (d *disk) differs() bool { return !d.source.Equal(d.difference) || d.chain.Size != d.newSize }

// unstamped reports whether d has an image on which a write leaves no trace.
func (d *disk) unstamped() bool { return d.stamp == "" && d.action != api.RestoreCreate }

func (j *job) changedError() error {
	return api.Advise(fmt.Errorf("%w: VM %s is running, or was started or changed after the restore had begun", api.ErrConflict, j.Domain), "shut it down, and try again")
}

// nearOf returns the local content for a disk, or nil. That includes the image of a copy's
// original, and an image that is replaced.
func (j *job) nearOf(ctx context.Context, d *disk) blocksync.Reader {
	var other *Image // nil after an error, because the provider has the content too
	switch {
	case d.replaced.Path != "":
		other, _ = openImage(ctx, d.replaced, reading)
	case j.target.CopyOf != "":
		other, _ = OpenDisk(ctx, Target{Libvirt: j.target.Libvirt, UUID: j.target.CopyOf}, d.Name)
	}

	if cache := j.fetched.caches[d.Name]; cache != nil && other == nil {
		return cache
	} else if other == nil {
		return d.Near
	}

	j.cleanups = append(j.cleanups, other.Close)
	return Fallback{d.Near, other}
}

// Fallback is local content that comes from Second wherever First is nil or fails.
type Fallback struct{ First, Second blocksync.Reader }

// ReadAt implements blocksync.Reader.
func (f Fallback) ReadAt(p []byte, off int64) error {
	if f.First != nil && f.First.ReadAt(p, off) == nil {
		return nil
	}
	return f.Second.ReadAt(p, off)
}

// holds reports whether the image is as the Sync with the result r has left it.
func (d *disk) holds(r Result) bool {
	stamp := d.stamp
	if d.writer != nil {
		stamp = d.writer.mark
	}
	return stamp != "" && r.Images[d.Name].Stamp == stamp
}

// mayHaveChangedUnnoticed reports whether another host or the storage itself could have changed the
// image since the last Sync.
func (d *disk) mayHaveChangedUnnoticed() bool {
	return !d.stayedOpen && !showsAllChanges(d.chain)
}

// compare sets the source and the difference of d.
func (j *job) compare(ctx context.Context, d *disk, near blocksync.Reader, opt Options) (err error) {
	d.source, err = blocksync.NewSource(j.point.Conn, j.point.ID, d.Volume, near)
	if err != nil {
		return err
	}

	d.local = localStamp(d.chain)
	d.stayedOpen = d.local != "" && d.writer != nil && d.writer.local == d.local
	image, err := j.read(ctx, d)
	if err != nil {
		return err
	}
	if opt.Baseline.proves(d) {
		return opt.Baseline.compare(ctx, j.point, d, image)
	}
	if !d.holds(opt.Since) || (opt.Recheck && d.mayHaveChangedUnnoticed()) {
		return j.compareWhole(ctx, d, opt)
	}

	held := opt.Since.Images[d.Name]
	d.difference, err = d.source.CompareSince(ctx, image, rpc.FromPoint(opt.Since.Point), held.State, held.Scheme)
	if errors.Is(err, rpc.ErrUnknown) || errors.Is(err, rpc.ErrBadRequest) { // that point is deleted, or is not older
		return d.compareAll(ctx, image, opt.Progress)
	}

	for _, r := range opt.Since.Lost { // if one of these blocks has changed, the state hash makes write compare everything
		if r.Volume == d.Volume.GetName() {
			d.lost.Add(r.Off, r.Len)
		}
	}

	return err
}

// compareWhole compares all of an image that the job has not written yet.
func (j *job) compareWhole(ctx context.Context, d *disk, opt Options) error {
	image, err := j.read(ctx, d)
	if err == nil {
		err = d.compareAll(ctx, image, opt.Progress)
	}
	d.untracked = err == nil && opt.Baseline.contradicts(d)
	return err
}

func (d *disk) compareAll(ctx context.Context, image *Image, progress progressFunc) (err error) {
	d.lost, d.assumed = nil, false
	d.whole = true
	d.difference, err = d.source.Compare(ctx, image, func(off int64) { progress.report("comparing", d, off, d.Volume.GetSize()) })
	return err
}

// check returns an error unless the changing disks can be written.
func (j *job) check(ctx context.Context, changing []*disk, opt Options) error {
	var lost api.VolumeRanges
	for _, d := range changing {
		known, err := d.source.KnownLost(ctx, d.difference)
		if err != nil {
			return err
		}
		lost = d.appendRanges(lost, known)
	}

	var unchecked []*disk
	for _, d := range j.disks {
		needed := !d.mayBeShared() || slices.Contains(changing, d)
		if known := j.wasUnshared(d) && d.holds(opt.Since); needed && !known {
			unchecked = append(unchecked, d)
		}
	}

	if err := opt.checkLost(lost); err != nil {
		return err
	}
	if err := j.checkWritable(ctx, unchecked); err != nil {
		return err
	}
	return j.checkSpace(ctx, changing)
}

func (d *disk) appendRanges(list api.VolumeRanges, set ranges.Set) api.VolumeRanges {
	for _, r := range set {
		list = list.Append(d.Volume.GetName(), api.Range{Off: r.Off, Len: r.Len})
	}
	return list
}

func (opt Options) checkLost(lost api.VolumeRanges) error {
	if len(lost) == 0 || opt.Salvage {
		return nil
	}
	return api.WithAdvice(fmt.Errorf("%w: the recovery point has no good copy of %s", api.ErrDiffers, lost.Text()),
		api.Step("choose another point, or accept zeroes in these places with --salvage; to try a repair first, run", "weir scrub"))
}

// write gives the image the size and the content of the point.
func (j *job) write(ctx context.Context, d *disk, progress progressFunc) (err error) {
	var resize int64
	if d.action == api.RestoreCreate {
		err = j.create(ctx, d)
	}
	if d.chain.Size != d.newSize && d.resizable() { // libvirt rounds the size of a new volume up
		resize = d.newSize
	}
	if err == nil {
		err = j.openWriter(ctx, d, resize)
	}
	if err != nil {
		return err
	}

	d.writer.mark = ""
	image := d.writer.Image

	// The comparison has taken the added part for zeroes, and may have relied on an earlier Sync.
	if image.isZero(d.chain.Size, d.newSize) {
		if err := d.apply(ctx, image, d.isNewFile(), progress); !errors.Is(err, blocksync.ErrMismatch) {
			return err
		}
	}

	d.untracked = d.untracked || d.assumed
	if err := d.compareAll(ctx, image, progress); err != nil {
		return err
	}
	if err := j.undoLog.preserve(ctx, j, []*disk{d}, progress); err != nil {
		return err
	}
	return d.apply(ctx, image, false, progress)
}

// isNewFile reports whether the image is a file that this job creates empty.
func (d *disk) isNewFile() bool { return d.action == api.RestoreCreate && d.isFile() }

// apply writes the difference, and reads it back unless the image is a new file.
func (d *disk) apply(ctx context.Context, image *Image, newFile bool, progress progressFunc) error {
	write := d.source.Apply
	if newFile {
		write = d.source.Fill
	}

	done, total := int64(0), d.difference.Bytes()
	progress.report("restoring", d, 0, total)
	lost, err := write(ctx, image, d.difference, func(n int64) {
		done += n
		progress.report("restoring", d, done, total)
	})

	d.lost, d.written = ranges.Union(d.lost, lost), d.written+total
	return cmp.Or(ctx.Err(), err)
}

// finish syncs all images, because an interrupted Sync may have left equal content in the page
// cache, and describes them.
func (j *job) finish(ctx context.Context, changed []*disk, opt Options) (Result, error) {
	point, err := rpc.ToPoint(j.point.ID)
	if err != nil {
		return Result{}, err
	}

	r := Result{
		Point:    point,
		Images:   map[string]ImageState{},
		Received: j.fetched.received,
		paths:    j.restoredPaths(),
		kept:     j.kept,
		Disks:    j.Disks,
		Saved:    j.saved,
		unshared: map[string]bool{},
	}

	for _, d := range j.disks {
		if !slices.Contains(changed, d) {
			if err := j.checkOtherWrites(d); err != nil {
				return Result{}, err
			}
		}

		for _, path := range d.chain.Own {
			if err := syncFile(path); err != nil {
				return Result{}, err
			}
		}

		stamp := stampOf(d.chain)
		if w := d.writer; w != nil {
			w.chain, w.stamp, w.mark = d.chain, stamp, cmp.Or(stamp, rand.Text())
			w.chain.Size, stamp = w.size, w.mark
			w.local = d.localAtEnd()
		}

		r.Images[d.Name] = ImageState{Stamp: stamp, State: d.source.State(), Scheme: d.source.Scheme()}
		r.Lost = d.appendRanges(r.Lost, d.lost)
		r.Compared, r.Written, r.Received = r.Compared+d.difference.Compared, r.Written+d.written, r.Received+d.source.Received()
		r.unshared[d.storage.Source] = !d.mayBeShared()

		if d.assumed && !opt.Baseline.verified() {
			r.Assumed = append(r.Assumed, d.Name)
		}
		if d.untracked {
			r.Untracked = append(r.Untracked, d.Name)
		}
	}

	// A revert to a libvirt snapshot replaces the definition, and so does a tool that manages the
	// host.
	if guarded, err := Guarded(ctx, j.target); err != nil || !guarded {
		return Result{}, cmp.Or(err, api.Advise(fmt.Errorf("%w: another program has replaced the definition of VM %s during the restore, so its disks may be inconsistent",
			api.ErrConflict, j.Domain), "restore it again"))
	}

	if err := opt.checkLost(r.Lost); err != nil {
		return r, err
	}
	return r, j.undoLog.advance(j)
}

// syncFile syncs a file or a directory. It skips one that a file server denies to this process,
// because closing it there has synced it.
func syncFile(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrPermission) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
