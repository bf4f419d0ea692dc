package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/protect/protectservice"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// DeleteGroup implements admin.Groups. It destroys no data: points stay at the provider. If the
// group's volumes cannot be deleted because it is read-only or damaged, its directory is renamed
// and kept.
func (gw *Gateway) DeleteGroup(ctx context.Context, name string) error {
	return gw.deleteGroup(ctx, name, time.Now())
}

// SetGroupAside is DeleteGroup for a read-only group that has volumes. It returns the directory that
// keeps the group's files.
func (gw *Gateway) SetGroupAside(ctx context.Context, name string) (dir string, _ error) {
	now := time.Now()
	return gw.shared.GroupDir(group.BranchName(name, now)), gw.deleteGroup(ctx, name, now)
}

// deleteGroup names a directory that it keeps after the time now.
func (gw *Gateway) deleteGroup(ctx context.Context, name string, now time.Time) error {
	entry, err := gw.groups.Entry(name)
	if err != nil {
		return err
	}
	if entry.Name == api.DefaultGroup && !gw.heldElsewhere(entry) {
		return fmt.Errorf("%w: group %s is the default group, and cannot be deleted", api.ErrConflict, entry.Name)
	}
	defer entry.BeginDecision()()

	was := entry.Current()
	if _, err := entry.Serving(); err != nil && (was.Err == nil || entry.Unreadable) {
		return err
	}

	if g := was.Group; g != nil {
		if err := lastCommit(ctx, g); err != nil {
			return err
		}
		g.AwaitRegistration(ctx)
		if restoregroup.Overwritten(g.Home) { // an adopted disk must not stay partly overwritten
			if err := restoregroup.FollowerOf(g).Undo(ctx); err != nil {
				return err
			}
		}
	}

	if !gw.enter() {
		return apierr.ErrStopping
	}
	defer gw.working.Done()
	return gw.remove(ctx, entry, was, gate.DeleteGroup, group.BranchName(entry.Name, now))
}

// DropRetired deletes this gateway's copy of a retired machine whose protection has ended, with its
// volumes.
func (gw *Gateway) DropRetired(ctx context.Context, entry *group.Entry) error {
	defer entry.BeginDecision()()
	was := entry.Current()
	if _, err := entry.Serving(); err != nil {
		return err
	}
	if !gw.enter() {
		return apierr.ErrStopping
	}
	defer gw.working.Done()
	_, _ = migration.New(gw.groups).AbortMigration(ctx, entry.Name) // usually there is none; one that remains refuses the deletion
	return gw.remove(ctx, entry, was, gate.DropRetired, "")
}

// remove closes and deletes a group. Unless aside is empty, a directory that may have volumes only
// gets that name.
func (gw *Gateway) remove(ctx context.Context, entry *group.Entry, was *group.EntryState, kind gate.Kind, aside string) error {
	if err := gw.recordDeletion(entry, was, kind, aside); err != nil {
		return err
	}

	if g := was.Group; g != nil {
		if err := g.Stop("is being deleted with its group"); err != nil {
			gw.proc.Log.Warn("a deleted group was not closed cleanly", "group", g.Name, "err", err)
		}
		entry.Home.PurgeIfEmpty(ctx, was.ID)
	}

	if entry.Name == api.DefaultGroup {
		return gw.resetMain(entry)
	}
	defer gw.groups.BeginChange()()
	return gw.eraseLocked(entry)
}

// checkDeletable refuses to delete a group that still has writable or attached volumes.
func checkDeletable(g *group.Group) error {
	volumes := g.Path.Volumes()
	if len(volumes) > 0 && g.Diverged.Get() == nil {
		return api.Advise(fmt.Errorf("%w: group %s has volumes, such as %s", api.ErrConflict, g.Name, volumes[0].Name()), "delete them, or move them to another group")
	}
	for _, v := range volumes {
		if g.CheckDetached(v.ID().UUID, v.Name()) != nil {
			return api.WithAdvice(fmt.Errorf("%w: volume %s of group %s is attached", api.ErrConflict, v.Name(), g.Name),
				api.Step("detach it; to see its host, run", "weir session list"))
		}
	}
	return nil
}

// lastCommit checks that a group can be deleted, and waits until the cluster has all of its points,
// including the deletion of its volumes.
func lastCommit(ctx context.Context, g *group.Group) error {
	if err := cmp.Or(g.Gate.Check(gate.Op{Kind: gate.DeleteGroup}), checkDeletable(g)); err != nil {
		return err
	}
	if err := protectservice.SealIfEmpty(g); err != nil {
		return err
	}
	if g.CheckReplicating() != nil || g.Purged() || len(g.Record.Get().Volumes) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, 2*cluster.ElectionGrace)
	defer cancel()

	if _, err := g.SealAndCommit(ctx); err != nil {
		return api.Advise(fmt.Errorf("group %s cannot be deleted until its last changes are committed: %w", g.Name, err), "try again when it has no lag")
	}
	return nil
}

// recordDeletion is the point of no return.
func (gw *Gateway) recordDeletion(entry *group.Entry, was *group.EntryState, kind gate.Kind, aside string) error {
	defer gw.groups.BeginChange()()
	if entry.Current() != was {
		return fmt.Errorf("%w: group %s has just been reopened", api.ErrConflict, entry.Name)
	}

	d := &group.Deletion{Aside: aside}
	if g := was.Group; g != nil {
		_, end, err := g.Gate.Begin(gw.life, gate.Op{Kind: kind})
		if err != nil {
			return err
		}
		defer end()
		if err := checkDeletable(g); err != nil && (kind != gate.DropRetired || g.Protector() == nil) { // no host attaches a machine's copy
			return err
		}
		if len(g.Path.Volumes()) == 0 {
			d.Aside = ""
		}
	}

	for _, v := range entry.Record.Get().Volumes {
		if v.Gone {
			continue
		}
		if err := gw.shared.RecordDeleted(v.Name); err != nil {
			return err
		}
	}

	if entry.Record.Get().Deleted == nil {
		if err := entry.Record.Change(func(f *group.Record) { f.Deleted = d }); err != nil {
			return err
		}
	}

	entry.Begin(was, "")
	return nil
}

// eraseDirs removes the directories of a closed group whose deletion is recorded, and those in
// more. It returns the text of the event.
func (gw *Gateway) eraseDirs(entry *group.Entry, more ...string) (text string, err error) {
	text = "group " + entry.Name + " was deleted"
	gone := append([]string{entry.Home.RestoringDir(), entry.Home.RebasedDir()}, more...)
	if aside := entry.Record.Get().Deleted.Aside; aside == "" {
		gone = slices.Insert(gone, 0, entry.Home.Dir())
	} else {
		text += "; the content of its volumes is kept in " + gw.shared.GroupDir(aside) + " until you remove that"
		err = unlessMissing(gw.proc.Files.Rename(entry.Home.Dir(), gw.shared.GroupDir(aside)))
	}

	for _, path := range gone {
		if err == nil {
			err = gw.proc.Files.RemoveAll(path)
		}
		if err == nil {
			err = unlessMissing(gw.proc.Files.FS().SyncDir(filepath.Dir(path)))
		}
	}

	return text, err
}

// eraseLocked removes the files and the entry of a closed group whose deletion is recorded.
func (gw *Gateway) eraseLocked(entry *group.Entry) error {
	entry.Record.Refuse(fmt.Errorf("%w: group %q was deleted", api.ErrNotFound, entry.Name)) // a late call must not recreate the record
	text, err := gw.eraseDirs(entry, entry.Home.MigrationDir())
	if err == nil {
		err = recordfile.File(entry.Home.RecordPath()).Remove(gw.proc.Files)
	}

	if err != nil {
		entry.SetFailed(fmt.Errorf("its deletion is not finished: %w", err))
		return err
	}

	gw.groups.RemoveLocked(entry)
	if slices.Contains(gw.proc.Config.GroupNames(), entry.Name) {
		text += "; the configuration names it, so the next start creates it again"
	}

	entry.Home.Event("info", "group.deleted", text)
	return nil
}

func unlessMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
