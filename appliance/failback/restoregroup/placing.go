package restoregroup

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// takeBases completes a directory that was filled in place, and moves the rest of the outdated
// group out of the way.
func (r *restorer) takeBases() error {
	files := r.proc.Files
	if err := intercept.MoveBases(files.FS(), r.home.Dir(), r.home.RestoringDir()); err != nil {
		return err
	}
	if err := files.RemoveAll(r.home.ReplacedDir()); err != nil {
		return err
	}
	return files.Rename(r.home.Dir(), r.home.ReplacedDir())
}

// putInPlace renames the filled directory to the group's directory, and records that.
func (r *restorer) putInPlace() error {
	if err := r.renameFilled(); err != nil {
		return err
	}
	return r.recordRestored()
}

// renameFilled gives the filled directory the group's name. Placing is recorded first, so that
// finishRestore can tell the new directory from the old one after a crash.
func (r *restorer) renameFilled() error {
	if err := r.home.SetUnrestored(r.home.Record.Get().From, false); err != nil {
		return err
	}
	if err := r.home.Record.Change(func(f *group.Record) { f.Placing = true }); err != nil {
		return err
	}
	return r.proc.Files.Rename(r.home.RestoringDir(), r.home.Dir())
}

// recordRestored clears the state of the restore from the record, and decides how the group opens
// its next session.
func (r *restorer) recordRestored() error {
	committed, _ := intercept.CommittedIn(r.home.Dir()) // opening the group reports an error
	return r.home.Record.Change(func(record *group.Record) {
		released := record.InPlace != nil && record.InPlace.Released
		record.Failback = nil
		record.InPlace = nil
		record.Filled = ""
		record.LossAccepted = ident.Point{}
		record.Reserved = nil
		record.Holder = ident.UUID{}
		record.Placing = false

		if released { // the group stays read-only
			record.Act = group.ActNone
			record.From = ident.GroupID{}
			return
		}

		record.Act = group.ActRestored
		record.ReadOnly = nil

		// Disks that continue no committed point must replace the cluster's content.
		if len(record.Disks) > 0 && committed.IsZero() {
			record.Act = group.ActOverwrite
		}
	})
}

// finishRestore completes a restore that was interrupted after it had set the old directory aside.
// The new directory is complete at that stage. Starting over instead could fail and leave no group
// at all, or would set the new directory aside as a second branch.
func (r *restorer) finishRestore() (done bool, err error) {
	there, err := daemon.Exists(r.home.Dir())
	if err != nil {
		return false, err
	}

	// Without Placing, an existing directory is the old one, so nothing was interrupted. With it,
	// the directory is the new one, and only the record is outdated.
	if there && !r.home.Record.Get().Placing {
		return false, nil
	}

	// The interruption came between the two renames, unless there is no filled directory.
	if !there {
		filled, err := intercept.GroupIn(r.home.RestoringDir())
		if err != nil || filled != r.home.Record.Get().From {
			return false, nil // there never was a group
		}
		if err := r.renameFilled(); err != nil {
			return false, err
		}
	}

	if err := r.recordRestored(); err != nil {
		return false, err
	}

	r.home.Event("info", "group.restored", fmt.Sprintf(
		"group %s was restored; the gateway had stopped before it could put the data in place", r.home.Name))
	return true, nil
}

// putAside renames the group's directory, if it exists, to preserve uncommitted writes. It records
// the new name first, so that a crash cannot lose it.
func (r *restorer) putAside() error {
	there, err := daemon.Exists(r.home.Dir())
	if err != nil || !there {
		return err
	}

	now := time.Now().UTC()
	branch := group.Branch{Name: group.BranchName(r.home.Name, now), At: now}
	if readOnly := r.home.Record.Get().ReadOnly; readOnly != nil {
		branch.Reason = readOnly.Reason
	}

	// A directory that cannot be read is kept too, because it may hold the only copy of some
	// writes.
	branch.Group, err = intercept.GroupIn(r.home.Dir())
	if err != nil {
		r.proc.Log.Warn("the group that was moved aside cannot be read", "err", err)
	}

	err = r.home.Record.Change(func(f *group.Record) { f.Branches = append(slices.Clone(f.Branches), branch) })
	if err != nil {
		return err
	}
	return r.proc.Files.Rename(r.home.Dir(), r.home.Shared.GroupDir(branch.Name))
}
