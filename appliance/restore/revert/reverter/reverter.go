package reverter

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// The steps of a revert, as progress reports name them.
const (
	StepKeep   = "keeping the present state"
	StepFetch  = "fetching what differs"
	StepWrite  = "writing"
	StepCommit = "committing the revert"
)

// beingReverted is the reason given to hosts that try to attach during a revert.
const beingReverted = "is being reverted to a recovery point"

// Options configure a Reverter.
type Options struct {
	Name   string // of the group, for messages
	Dir    string // the group's directory
	Files  durable.Files
	Group  *intercept.Group
	Access *access.Table
	Event  func(level, kind, text string)
}

// Reverter reverts volumes of one group, one revert at a time. It is safe for concurrent use.
type Reverter struct {
	opt     Options
	life    context.Context // ends with Close
	end     context.CancelFunc
	working sync.WaitGroup

	mu struct {
		sync.Mutex
		running bool
		record  record
		stopped error // why the record's span is still open
	}
}

// Open returns the group's Reverter, which finishes an interrupted revert in the background. It
// must be called before hosts attach and before anything is shipped.
func Open(opt Options) (*Reverter, error) {
	rec, err := loadRecord(opt.Files, opt.Dir, func(text string) { opt.Event("warning", "group.repaired", text) })
	if err != nil {
		return nil, api.Advise(err, "remove %s, its backup and the file %s beside it, and restart the gateway. If a revert was running, the volumes hold only part of it, "+
			"so repeat the revert before hosts attach", recordFile(opt.Dir), markerName)
	}

	for _, v := range opt.Group.Volumes() {
		if !slices.Contains(rec.Recreating, v.ID()) {
			continue
		}
		if err := opt.Group.DeleteVolume(v.Name()); err != nil {
			return nil, fmt.Errorf("deleting the empty volume %s of an interrupted revert: %w", v.Name(), err)
		}
	}

	r := &Reverter{opt: opt}
	r.life, r.end = context.WithCancel(context.Background())
	r.note(rec)

	if !rec.Span.Open() {
		rec.sweep(opt.Files, opt.Dir)
		return r, nil
	}

	for _, v := range rec.Volumes {
		opt.Access.Reserve(r.life, v.UUID, beingReverted)
	}

	opt.Event("warning", "revert.resumed", fmt.Sprintf("the revert to point %d was interrupted, and is finished before hosts can attach its volumes", rec.To))
	r.mu.running = true
	r.working.Add(1)

	go func() {
		defer r.release()
		_ = r.finish(rec, func(api.Progress) {}) // an event and Health report a failure
	}()

	return r, nil
}

// Close cancels a running revert and waits for it. A revert that has reached its write phase is
// finished after the next Open.
func (r *Reverter) Close() error {
	r.mu.Lock()
	r.end()
	r.mu.Unlock()
	r.working.Wait()
	return nil
}

// Busy reports whether a revert runs or is unfinished.
func (r *Reverter) Busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.running || r.mu.record.Span.Open()
}

// Health is degraded while a revert has stopped half way.
func (r *Reverter) Health() api.Health {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.stopped == nil {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: r.mu.stopped.Error(),
		Action: api.ProblemOf(r.mu.stopped).Action,
	}
}

// claim reserves the Reverter for the caller until release.
func (r *Reverter) claim() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.life.Err() != nil:
		return fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)
	case r.mu.running:
		return api.WithAdvice(fmt.Errorf("%w: another revert is running", api.ErrConflict), api.Step("wait until it has ended; to check, run", "weir events"))
	}
	r.mu.running = true
	r.working.Add(1)
	return nil
}

func (r *Reverter) release() {
	defer r.working.Done()
	r.latest().sweep(r.opt.Files, r.opt.Dir)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.running = false
}

func (r *Reverter) latest() record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.record
}

// note makes rec the latest record, and passes its span to the group.
func (r *Reverter) note(rec record) {
	r.opt.Group.SetSpan(rec.Span)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.record, r.mu.stopped = rec, nil
}

// finish applies a record whose span is open, and lets hosts attach again. Only Close interrupts
// it, because the volumes are unusable until it is done.
func (r *Reverter) finish(rec record, report func(api.Progress)) error {
	var volumes []ident.UUID
	for _, v := range rec.Volumes {
		volumes = append(volumes, v.UUID)
	}

	r.note(rec) // before store, which may have taken effect even if it fails
	if err := r.opt.Access.MarkStale(volumes...); err != nil {
		return r.stop(rec, err)
	}

	err := rec.store(r.opt.Files, r.opt.Dir)
	if err == nil {
		err = r.apply(rec, report)
	}
	if err == nil {
		rec.Span, err = r.opt.Group.SealSpan(r.life)
	}
	if err == nil {
		err = rec.store(r.opt.Files, r.opt.Dir)
	}
	if err != nil {
		return r.stop(rec, err)
	}

	r.note(rec)
	for _, v := range rec.Volumes {
		r.opt.Access.Unreserve(v.UUID)
	}

	before := "the earlier state is kept as " + rec.Before
	if rec.Before == "" {
		before = "the unsent writes to its volumes were discarded"
	}

	r.opt.Event("warning", "revert.done", fmt.Sprintf("reverted to point %d; %s", rec.To, before))
	return nil
}

// stop records and reports why a revert is unfinished.
func (r *Reverter) stop(rec record, err error) error {
	if r.life.Err() != nil {
		return fmt.Errorf("%w: weir is stopping, and finishes the revert at its next start", api.ErrUnavailable)
	}

	advice := api.Step("remove the cause, then", fmt.Sprintf("weir restore VOLUME --at %d", rec.To))
	if rec.Before != "" {
		advice = api.Steps(advice, api.Step("or to return to the earlier state", "weir restore VOLUME --at "+shell.Word(rec.Before)))
	}

	err = api.Advise(fmt.Errorf("a revert has stopped half way, so its volumes are closed and the group creates no points: %w", err), "%s", advice)
	r.opt.Event("error", "revert.stopped", err.Error())
	r.mu.Lock()
	defer r.mu.Unlock()

	r.mu.stopped = err
	return err
}

// apply writes the record's patch to those of its volumes that still exist. The writes become
// durable with SealSpan.
func (r *Reverter) apply(rec record, report func(api.Progress)) error {
	turns := map[ident.VolumeID]target.Turn{}
	for _, v := range r.opt.Group.Volumes() {
		turns[v.ID()] = v.Turn(func() bool { return r.life.Err() != nil })
	}

	report(api.Progress{What: StepWrite, Total: rec.PatchBytes, Unit: "bytes"})

	return readPatch(filepath.Join(r.opt.Dir, rec.Patch), rec.PatchBytes, func(w write, read int64) error {
		if turns[w.volume] == nil {
			return nil
		}
		err := w.to(turns[w.volume])
		for errors.Is(err, target.ErrNoSpace) && r.opt.Group.Pending().NoSpace == "" && r.life.Err() == nil {
			err = w.to(turns[w.volume]) // the disk has space; the log is just draining more slowly than a host would tolerate
		}
		report(api.Progress{What: StepWrite, Done: read, Total: rec.PatchBytes, Unit: "bytes"})
		return errors.Join(err, r.life.Err())
	})
}

// to logs w without waiting for stable storage.
func (w write) to(p target.Turn) error {
	p.Take()
	defer p.Leave()
	if len(w.data) == 0 {
		return p.WriteZeroes(w.off, w.n, 0)
	}
	return p.WriteAt(w.data, w.off, false)
}
