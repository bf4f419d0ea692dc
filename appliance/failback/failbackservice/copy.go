package failbackservice

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// imageRecord is the content of images.json.
type imageRecord struct {
	Stamp   string           `json:"stamp,omitempty"`  // of the images whose unsent writes were saved
	Saved   []string         `json:"saved,omitzero"`   // these images; nil in a record of release 0.4.0
	Domain  string           `json:"domain,omitempty"` // for a missing VM, the stored domain at the failover; later points have the standby site's
	Synced  vmrestore.Result `json:"synced,omitzero"`
	Time    time.Time        `json:"time,omitzero"`     // of the point in Synced
	Sighted int64            `json:"sighted,omitempty"` // when the VM last started or stopped on another host, as known before Synced
	vmrestore.Checkpoints
}

// recordOf returns the record for the plan of the point at the failover.
func recordOf(plan vmrestore.Plan, base vmrestore.Point) imageRecord {
	if plan.Missing {
		return imageRecord{Stamp: plan.Stamp, Saved: []string{}, Domain: base.Domain}
	}
	return imageRecord{Stamp: plan.Stamp, Saved: append([]string{}, plan.Images...)}
}

// loadRecord replaces a damaged record with one that allows only a full comparison of the images
// that have the guard.
func (c Components) loadRecord(p failback.Permit) (imageRecord, error) {
	r, err := load[imageRecord](c.Proc, p.Group, imagesFile)
	if !errors.Is(err, recordfile.ErrDamaged) {
		return r, err
	}
	c.Proc.Log.Warn("the record of a failback's images is damaged, so the failback cannot be undone", "machine", p.Machine, "err", err)
	return imageRecord{Stamp: "unknown", Saved: []string{}}, nil
}

// limit lets a Sync overwrite only the saved images, and those that have the guard.
func (r imageRecord) limit(t vmrestore.Target) vmrestore.Target {
	t.Failback, t.Saved = r.Saved != nil || !r.Synced.Point.IsZero(), r.Saved
	return t
}

// isCurrent reports whether the images need no work for the newest point. Images that were closed
// may have to be compared in full, which must not be left to the last copy, while the VM is down.
func (r imageRecord) isCurrent(newest api.Point, sighted int64, stillOpen bool) bool {
	return r.Latest != nil && sighted == r.Sighted && newest == describe.Point(r.Synced.Point) && stillOpen
}

// copyState is kept between the copies of a machine. Only its current task uses it.
type copyState struct {
	unpin   func()       // releases the point that the images have
	record  *imageRecord // as stored; its checkpoints remember which blocks they have
	session vmrestore.Session
}

func (s *images) copyOf(group string) *copyState {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies[group] = cmp.Or(s.copies[group], &copyState{})
	return s.copies[group]
}

// closeAll closes the images of all machines. No task may be running.
func (s *images) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, state := range s.copies {
		state.close()
	}
}

// close closes the images, so that the VM can open them.
func (c *copyState) close() {
	c.session.Close()
	c.record = nil
}

// finish closes the images, and describes those whose content is known. After a restart of the
// gateway, none is.
func (c *copyState) finish() (disks map[string]vm.Written, states map[string]leaf.State) {
	r := c.record
	if c.close(); r == nil {
		return nil, nil
	}
	states = map[string]leaf.State{}
	for name, image := range r.Synced.Images {
		states[name] = image.State
	}
	return r.Synced.Stamps(), states
}

// replacePin releases the earlier pin. unpin may be nil.
func (c *copyState) replacePin(unpin func()) {
	if c.unpin != nil {
		c.unpin()
	}
	c.unpin = unpin
}

func (c Components) savingOf(p failback.Permit) vmrestore.Saving {
	key, _ := fileOf(c.Proc, p.Group, keyFile) // the group's ID is valid in a permit
	return vmrestore.Saving{
		ID:       p.Failback,
		KeyFile:  string(key),
		Fallback: filepath.Join(c.Proc.Config.Data, daemon.SavedBlocksDir),
	}
}

// ensureKey creates the passphrase of a machine's saved blocks. It is never replaced, because
// earlier files may need it.
func (c Components) ensureKey(p failback.Permit) error {
	path := c.savingOf(p).KeyFile
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return c.Proc.Files.Replace(path, []byte(rand.Text()+rand.Text()))
}

func (c Components) undoLogOf(p failback.Permit, r *imageRecord) *vmrestore.UndoLog {
	return &vmrestore.UndoLog{
		Checkpoints: &r.Checkpoints,
		Saving:      c.savingOf(p),
		Commit:      func() error { return store(c.Proc, p.Group, imagesFile, *r) },
	}
}

// forget deletes the saved blocks of a VM that may have run since.
func (c Components) forget(p failback.Permit) error {
	r, _ := load[imageRecord](c.Proc, p.Group, imagesFile) // a damaged record names no files
	if r.Checkpoints == (vmrestore.Checkpoints{}) {
		return nil
	}
	r.Original.Delete()
	r.Latest.Delete()
	return store(c.Proc, p.Group, imagesFile, imageRecord{})
}

func (s *images) Save(ctx context.Context, p failback.Permit, snapshot string, report func(api.Progress)) (unsent api.UnsentWrites, _ error) {
	s.copyOf(p.Group).close()
	if _, err := s.checkStale(ctx, p.Group, p.Domain); err != nil {
		return unsent, err
	}

	base, err := s.contentAt(ctx, p, snapshot)
	if err != nil {
		return unsent, err
	}

	target := s.targetOf(p)
	plan, err := vmrestore.Inspect(ctx, target, base)
	if err == nil && plan.Running {
		if err = vmrestore.Stop(ctx, target, 0); err == nil {
			plan, err = vmrestore.Inspect(ctx, target, base)
		}
	}

	if err != nil || plan.Guarded {
		return p.Unsent, err
	}
	if err := s.forget(p); err != nil {
		return unsent, err
	}
	if err := s.ensureKey(p); err != nil {
		return unsent, err
	}
	if err := store(s.Proc, p.Group, imagesFile, recordOf(plan, base)); err != nil || plan.Missing {
		return unsent, err
	}

	saved, err := vmrestore.SaveDifferences(ctx, target, base, s.savingOf(p), report)
	for _, overlay := range saved {
		unsent = api.UnsentWrites{
			Bytes:    unsent.Bytes + overlay.Bytes,
			Files:    append(unsent.Files, overlay.File),
			Snapshot: snapshot,
		}
	}

	return unsent, err
}

func (s *images) Sync(ctx context.Context, p failback.Permit, point api.Point, report func(api.Progress)) error {
	return s.sync(ctx, p, point, vmrestore.Options{Progress: report})
}

func (s *images) Recheck(ctx context.Context, p failback.Permit, report func(api.Progress)) error {
	return s.sync(ctx, p, api.Point{}, vmrestore.Options{Progress: report, Recheck: true})
}

func (s *images) sync(ctx context.Context, p failback.Permit, point api.Point, opt vmrestore.Options) error {
	state := s.copyOf(p.Group)
	if state.record == nil {
		r, err := s.loadRecord(p)
		if err != nil {
			return err
		}
		state.record = &r
	}

	r, name := state.record, api.LatestPoint
	if point.Digest != "" {
		name = fmt.Sprint(point.End)
	}

	info, err := s.point(ctx, p.Group, name, point.Digest)
	if err != nil {
		return err
	}

	sighted, err := s.checkStale(ctx, p.Group, p.Domain)
	if err != nil {
		return err
	}

	optional := point.Digest == "" && !opt.Recheck
	if optional && r.isCurrent(describe.RPCPoint(info.GetPoint()), sighted, state.session.Intact(ctx)) {
		return nil
	}

	if !p.Domain.Create || !r.Synced.Point.IsZero() { // Sync would create it, for example on the other host of a pair
		if _, err := domainOf(p.Domain).Describe(ctx); err != nil {
			return err
		}
	}

	unpin, err := s.Pins.Pin(ctx, "the failback of "+p.Machine, info.GetPoint())
	if err != nil {
		return err
	}

	if err := s.write(ctx, p, info, sighted, opt); err != nil {
		state.record = nil // it may have changes that were not stored
		unpin()
		return err
	}

	state.replacePin(unpin)
	if now, err := s.checkStale(ctx, p.Group, p.Domain); err != nil || now == sighted {
		return err
	}
	return fmt.Errorf("%w: machine %s has run on another host during the copy, so its images are compared again", api.ErrConflict, p.Machine)
}

// write makes the images equal to a pinned point, and records that.
func (s *images) write(ctx context.Context, p failback.Permit, info *rpc.PointInfo, sighted int64, opt vmrestore.Options) error {
	content, err := s.content(ctx, p.Machine, info)
	if err != nil {
		return err
	}
	if err := s.ensureKey(p); err != nil {
		return err
	}
	if err := s.mark(ctx, p); err != nil {
		return err
	}

	state := s.copyOf(p.Group)
	r, superseded := state.record, state.record.Latest
	content.Domain = cmp.Or(r.Domain, content.Domain)

	if opt.Stamp, opt.Session, opt.UndoLog = r.Stamp, &state.session, s.undoLogOf(p, r); sighted == r.Sighted {
		opt.Since = r.Synced
	} else {
		state.session.Close() // QEMU has cached the metadata of the images
	}

	ctx, stop := s.whileAlone(ctx, p)
	defer stop()

	result, err := vmrestore.Sync(ctx, r.limit(s.targetOf(p)), s.Seeds.Offer(ctx, content), opt)
	if err != nil {
		return cmp.Or(context.Cause(ctx), s.checkSaved(ctx, p, content, r.Stamp), err)
	}

	r.Synced, r.Time, r.Sighted = result, describe.Time(info.GetTime()), sighted
	if err := opt.UndoLog.Commit(); err != nil {
		return err
	}

	superseded.Delete()
	return nil
}

// checkSaved returns an error if the images are known to have writes that Save has not seen. No
// retry can get past that.
func (s *images) checkSaved(ctx context.Context, p failback.Permit, content vmrestore.Point, stamp string) error {
	if guarded, err := vmrestore.Guarded(ctx, s.targetOf(p)); err != nil || guarded {
		return nil
	}
	if plan, _ := vmrestore.Inspect(ctx, s.targetOf(p), content); plan.Stamp == "" || plan.Stamp == stamp || plan.Running || plan.Missing {
		return nil
	}
	command := p.Scope().Command()
	return api.Advise(fmt.Errorf("%w: the disks of machine %s may have changed since its unsent writes were saved, so they are not overwritten", api.ErrConflict, p.Machine),
		"%s", api.Step("to save them again, cancel the failback and start another one at the node", command+" --cancel", command))
}

// whileAlone returns a context that ends when the VM is seen on another host.
func (s *images) whileAlone(ctx context.Context, p failback.Permit) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for backoff.Sleep(ctx, cluster.PollInterval) == nil {
			st, _, _ := s.Cluster.Latest()
			if _, err := s.checkAlone(cluster.GroupByID(st, p.Group).GetMachine(), p.Domain); err != nil {
				cancel(err)
			}
		}
	})

	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// mark tells the other hosts of the site that the images are being written.
func (c Components) mark(ctx context.Context, p failback.Permit) error {
	id, err := groupID(p.Group)
	if err != nil || p.Domain.Create { // no other host has the new images
		return err
	}
	return c.Cluster.MarkWriting(ctx, id, api.OperationFailback, "")
}

func (c Components) clearMark(ctx context.Context, p failback.Permit) error {
	id, err := groupID(p.Group)
	if err != nil {
		return err
	}
	return c.Cluster.ClearWriting(ctx, id)
}
