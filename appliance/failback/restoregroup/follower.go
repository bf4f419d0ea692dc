package restoregroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// Follower brings a group back while another gateway still serves it. It keeps the restore
// directory at a recent point, and finally has the group reopened from that directory. It writes in
// place if the gateway has an outdated copy of the same attached volumes. Every open group has one
// Follower. It is safe for concurrent use, and runs one call at a time.
type Follower struct {
	g    *group.Group
	pins pinKeeper
	life context.Context // ends when the group closes
	stop context.CancelFunc

	mu      sync.Mutex
	restore *replicate.IncrementalRestore // nil before the first round, and after Pause
	old     *intercept.OldContent         // nil unless restore fills a separate copy
	report  func(api.Progress)            // of the current call
	unpin   func()                        // releases the point that the directory holds; may be nil
	unguard func()                        // lets hosts attach again; may be nil
}

// pinKeeper protects points from retention until release is called.
type pinKeeper interface {
	Pin(ctx context.Context, purpose string, points ...*rpc.Point) (release func(), err error)
}

func newFollower(g *group.Group, pins pinKeeper) *Follower {
	life, stop := context.WithCancel(context.Background())
	return &Follower{g: g, pins: pins, life: life, stop: stop}
}

// FollowerOf returns the Follower of a started group.
func FollowerOf(g *group.Group) *Follower { return group.OperationOf[*Follower](g) }

// Describe implements group.Operation. The failback that uses f describes itself.
func (f *Follower) Describe(*api.Group) {}

// Stop implements group.Operation.
func (f *Follower) Stop() error {
	f.stop()
	f.Pause()
	return nil
}

// Pause releases all that f holds, and leaves the files as they are. A later round reads them
// again.
func (f *Follower) Pause() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pauseLocked()
}

func (f *Follower) pauseLocked() {
	f.closeFilesLocked()
	for _, release := range []func(){f.unpin, f.unguard} {
		if release != nil {
			release()
		}
	}
	f.unpin, f.unguard = nil, nil
}

func (f *Follower) closeFilesLocked() {
	if f.restore != nil {
		f.restore.Close()
	}
	if f.old != nil {
		f.old.Close()
	}
	f.restore, f.old = nil, nil
}

// do calls work with the lock held, and with a context that also ends when the group closes.
func (f *Follower) do(ctx context.Context, work func(context.Context) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.life.Err() != nil {
		return fmt.Errorf("%w: group %s is being closed", api.ErrUnavailable, f.g.Name)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(f.life, cancel)()
	return work(ctx)
}

// WritesInPlace reports whether a failback of the cluster's group from overwrites the volumes of g.
// Otherwise it fills a separate copy.
func WritesInPlace(g *group.Group, from ident.GroupID) bool {
	return g.Path.ID() == from && g.Protector() == nil && g.Path.LocalCopy() == intercept.FullCopy
}

// Stays reports whether a failback of the cluster's group from keeps the volume v of g, if the
// cluster does not have all of it.
func Stays(g *group.Group, from ident.GroupID, v *intercept.Volume) bool {
	_, inFirstSync := v.FirstSync()
	return inFirstSync && WritesInPlace(g, from)
}

// SaveUnsent saves the writes that the cluster lacks, and thereby lets later rounds write in place.
// snapshot may be empty. It is the base of the overlays if the cluster no longer has the group's
// last commit.
func (f *Follower) SaveUnsent(ctx context.Context, from ident.GroupID, snapshot string) (unsent api.UnsentWrites, err error) {
	g := f.g
	err = f.do(ctx, func(ctx context.Context) error {
		if begun := g.Record.Get().InPlace; begun != nil {
			unsent = begun.Unsent
			return nil
		}

		if !WritesInPlace(g, from) {
			return nil
		}
		if g.Diverged.Get() == nil {
			return fmt.Errorf("%w: group %s still accepts writes at this gateway, so it is not overwritten", api.ErrConflict, g.Name)
		}
		if unsent, err = saveUnsent(ctx, g, snapshot); err != nil {
			return err
		}

		f.closeFilesLocked()
		if err := g.Proc.Files.RemoveAll(g.Home.RestoringDir()); err != nil {
			return err
		}
		return g.Record.Change(func(r *group.Record) { r.InPlace = &group.InPlace{Unsent: unsent} })
	})
	return unsent, err
}

// openLocked also makes the restore directory fillable again, in case an earlier attempt has
// completed it.
func (f *Follower) openLocked(from ident.GroupID, report func(api.Progress)) error {
	f.report = report
	if f.restore != nil {
		return nil
	}

	g, record := f.g, f.g.Record.Get()
	if err := prepareDir(g.Proc.Files, g.Home.RestoringDir(), group.Record{}); err != nil {
		return err
	}

	opt := replicate.RestoreOptions{
		Group:       from,
		Provider:    g.Remote,
		Content:     g.Remote,
		CheckSpace:  spaceCheck(g.Home),
		Gateway:     g.Shared.GatewayID,
		GatewayName: g.Proc.CertName,
		Cluster:     record.Cluster,
		Dir:         g.Home.RestoringDir(),
		Intercept:   g.Home.PathOptions(),
		Report: func(step string, done, total int64) {
			f.report(api.Progress{What: step, Done: done, Total: total, Unit: "bytes"})
		},
	}

	if begun := record.InPlace; begun != nil {
		opt.InPlace = intercept.InPlace{Over: g.Path, Kept: begun.Kept.Point}
		opt.Keep = func(o intercept.Origin) error {
			return g.Record.Change(func(r *group.Record) { r.InPlace = &group.InPlace{Unsent: begun.Unsent, Kept: o} })
		}
	} else {
		f.old = intercept.OpenOldContent(g.Proc.Files.FS(), g.Home.Dir())
		opt.Near = f.old.ReadAt
	}

	f.restore = replicate.NewIncrementalRestore(opt)
	return nil
}

// Advance updates the directory to the point of h, and returns the totals of all rounds. The error
// is rpc.ErrUnknown if retention has deleted that point.
func (f *Follower) Advance(ctx context.Context, h replicate.Head, report func(api.Progress)) (filled replicate.Filled, err error) {
	err = f.do(ctx, func(ctx context.Context) error {
		if f.restore == nil || f.restore.At() != h.Point {
			if err := f.advanceLocked(ctx, h, report); err != nil {
				return err
			}
		}
		filled = f.restore.Filled()
		return nil
	})
	return filled, err
}

func (f *Follower) advanceLocked(ctx context.Context, h replicate.Head, report func(api.Progress)) error {
	unpin, err := f.pins.Pin(ctx, "failback of group "+f.g.Name, rpc.FromPoint(h.Point))
	if err != nil {
		return err
	}
	if err = f.openLocked(h.Point.Group, report); err == nil {
		err = f.restore.Advance(ctx, h)
	}
	if err == nil {
		unpin, f.unpin = f.unpin, unpin
	}
	if unpin != nil {
		unpin()
	}
	return err
}

// KeepHostsOut returns an error that names the hosts which are connected to the outdated volumes. If
// there are none, no host can attach until the group is back, or until Pause.
func (f *Follower) KeepHostsOut(ctx context.Context) error { return f.do(ctx, f.guardLocked) }

func (f *Follower) guardLocked(ctx context.Context) (err error) {
	if f.unguard == nil {
		f.unguard, err = f.g.Shared.Access.Guard(ctx, "is being failed back", f.g.VolumeIDs()...)
	}
	return err
}

// Take takes the cluster's group from holder, fetches its last changes, and has the group reopened.
// The error is rpc.ErrOwned if another gateway has taken it first.
func (f *Follower) Take(ctx context.Context, from ident.GroupID, holder ident.UUID, report func(api.Progress)) error {
	g := f.g
	return f.do(ctx, func(ctx context.Context) error {
		if err := g.Shared.Owner.CheckRestorable(ctx, g.Home, from); err != nil {
			return err
		}
		if err := f.guardLocked(ctx); err != nil {
			return err
		}
		if err := f.openLocked(from, report); err != nil {
			return err
		}
		if err := recordDeletedVolumes(g, from); err != nil {
			return err
		}

		lossAccepted, err := decideLoss(ctx, g.Home, g.Cluster.Calls, from)
		if err != nil {
			return err
		}

		f.restore.AcceptLoss(lossAccepted)
		filled, err := f.restore.Finish(ctx, holder)
		if err != nil {
			resetErr := prepareDir(g.Proc.Files, g.Home.RestoringDir(), group.Record{})
			return errors.Join(err, resetErr)
		}

		reportLoss(g.Home, filled)
		hasHook, err := daemon.Exists(g.Hooks.Path(group.HookReturned))
		if err != nil {
			g.Proc.Log.Warn("the hook of a failback could not be checked", "err", err)
		}

		return f.reopenLocked(from, filledText(filled), func(r *group.Record) {
			if hasHook && !slices.Contains(r.Owed, group.HookReturned) {
				r.Owed = append(slices.Clone(r.Owed), group.HookReturned) // only now is it certain that the group comes back
			}
		})
	})
}

// recordDeletedVolumes keeps the configuration from creating the volumes again that the cluster's
// group no longer has.
func recordDeletedVolumes(g *group.Group, from ident.GroupID) error {
	seen, _, err := g.Cluster.LatestOf(from)
	for _, v := range g.Path.Volumes() {
		if err == nil && !Stays(g, from, v) && !slices.ContainsFunc(seen.GetVolumes(), func(x *rpc.VolumeState) bool { return x.GetName() == v.Name() }) {
			err = g.Shared.RecordDeleted(v.Name())
		}
	}
	return err
}

// reopenLocked is the point of no return. It records that the finished directory replaces the
// group's, together with a further change.
func (f *Follower) reopenLocked(from ident.GroupID, summary string, change func(*group.Record)) error {
	g := f.g
	f.closeFilesLocked()

	err := g.Record.Change(func(r *group.Record) {
		r.Decide(group.ActRestore, from, nil)
		r.Filled, r.Failback = summary, nil
		change(r)
	})
	if err != nil {
		return err
	}

	f.stop()
	g.Home.AfterOpening(f.unguard)
	f.unguard = nil
	g.Event("warning", "group.decided", fmt.Sprintf("the failback of group %s is complete; the group is being reopened", g.Name))
	g.Shared.Owner.Reopen(g)
	return nil
}

// Release has the group reopened with the last point that has arrived completely. It needs no
// cluster, and the group stays read-only.
func (f *Follower) Release(ctx context.Context) error {
	g := f.g
	return f.do(ctx, func(ctx context.Context) error {
		kept := g.Record.Get().KeptPoint()
		f.closeFilesLocked()
		if err := f.guardLocked(ctx); err != nil {
			return err
		}
		if err := g.Shared.Access.MarkStale(g.VolumeIDs()...); err != nil {
			return err
		}
		if err := prepareDir(g.Proc.Files, g.Home.RestoringDir(), group.Record{}); err != nil {
			return err
		}

		inPlace := intercept.InPlace{Over: g.Path, Kept: kept.Point}
		r, err := inPlace.BeginRestore(ctx, g.Home.RestoringDir(), g.Home.PathOptions(), kept, nil)
		if err == nil {
			err = r.Finish()
		}

		if err != nil {
			f.pauseLocked()
			return err
		}

		var added []ident.UUID // their access rules are only at the standby site
		for _, v := range kept.Volumes {
			if group.VolumeIn(g.Path, v.ID.String()) == nil {
				added = append(added, v.ID.UUID)
			}
		}

		return f.reopenLocked(kept.Point.Group, fmt.Sprintf("was released at point %s", kept.Point), func(r *group.Record) {
			r.InPlace = &group.InPlace{Released: true}
			r.Arrival.RulesLost = slices.Concat(r.Arrival.RulesLost, added)
		})
	})
}

// Undo removes all that was fetched, and writes the saved blocks back. Hosts see no change, because
// they have read the old content.
func (f *Follower) Undo(ctx context.Context) error {
	return f.do(ctx, func(ctx context.Context) error {
		f.pauseLocked()
		if err := discardFetched(f.g.Home); err != nil {
			return err
		}
		return f.g.Path.UndoInPlace(ctx)
	})
}

func discardFetched(home *group.Home) error {
	if err := home.Proc.Files.RemoveAll(home.RestoringDir()); err != nil { // first, because the disk may be full
		return err
	}
	return home.Record.Change(func(r *group.Record) { r.InPlace = nil })
}

// Overwritten reports whether a failback has begun to write in place, and has been neither finished
// nor undone.
func Overwritten(home *group.Home) bool {
	return home.Record.Get().InPlace != nil || intercept.HasSavedBlocks(home.Proc.Files.FS(), home.Dir())
}

// undoForDecision undoes the failback of a closed group about which an operator has decided
// otherwise.
func (r *restorer) undoForDecision(ctx context.Context) error {
	f := r.home.Record.Get()
	if f.Act == group.ActNone || f.Filled != "" || !Overwritten(r.home) {
		return nil
	}

	r.report("undoing the failback of group "+r.home.Name, nil)
	defer r.report("", nil)

	if err := discardFetched(r.home); err != nil {
		return err
	}

	path, err := intercept.Open(r.home.Dir(), r.home.PathOptions())
	if err == nil {
		err = path.UndoInPlace(ctx)
		_ = path.Close() // it is fenced
	}

	if err != nil && f.Act == group.ActRestore && ctx.Err() == nil { // the restore does not need the old content
		r.home.Event("warning", "failback.failed", fmt.Sprintf("the failback of group %s cannot be undone: %v", r.home.Name, err))
		return nil
	}

	return err
}
