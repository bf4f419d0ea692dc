package demo

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

const (
	deleteStep  = "delete"                     // the recorded step that removes deletedFile
	deletedFile = "/project/part07/file00.txt" // see fixture.sh
	filesMax    = 100                          // more than its directory has

	undoPoll     = 50 * time.Millisecond
	undoPatience = 30 * time.Second
)

// demoRule keeps so few points that the second before the deletion is only in the journal.
var demoRule = api.Retention{Last: 2, JournalSeconds: 3600}

// beforeDeletion is the volume in the second before deleteStep.
type beforeDeletion struct {
	time time.Time // the end of that second
	end  uint64    // of the newest point
	hash [sha256.Size]byte
}

// awaitNextSecond records the committed state of the volume, and returns when the present second is
// over.
func (d *demo) awaitNextSecond(ctx context.Context) error {
	backend := d.system.API()
	if _, err := backend.Retention.SetRetention(ctx, api.DefaultGroup, api.RetentionSet{Retention: demoRule}); err != nil {
		return fmt.Errorf("setting the retention rule: %w", err)
	}
	next := time.Now().Truncate(time.Second).Add(time.Second)
	d.before = beforeDeletion{time: next.Add(-1), end: d.committed, hash: sha256.Sum256(d.truth)}
	return backoff.Sleep(ctx, time.Until(next))
}

// undoDeletion reverts the volume to the second before deleteStep, and checks the standby disk and
// the deleted file.
func (d *demo) undoDeletion(ctx context.Context) error {
	d.say("\nthe step %q removed %s; going back to %s, the second before", deleteStep, deletedFile, api.TimeText(d.before.time))
	journal, err := d.awaitJournalPoint(ctx)
	if err != nil {
		return err
	}

	if journal == nil {
		d.say("  the deletion was not undone: the node keeps no journal while its disk is nearly full")
		return nil
	}

	d.say("  %s", journal.Text(time.Local))
	backend := d.system.API()
	out, err := backend.Reverter.Revert(ctx, api.DefaultGroup, api.RevertRequest{Volume: volume, Time: d.before.time}, func(api.Progress) {})
	if err != nil {
		return fmt.Errorf("undoing the deletion: %w", err)
	}

	disk, err := os.ReadFile(d.disk)
	if err != nil {
		return err
	}
	if sha256.Sum256(disk) != d.before.hash {
		return fmt.Errorf("%w: after the revert to point %d, the disk differs from the volume before the deletion", api.ErrDiffers, out.To.Point.End)
	}

	files, err := backend.PointFiles.PointFiles(ctx, api.DefaultGroup, out.To.Point.ExactLabel(), volume, path.Dir(deletedFile), filesMax)
	if err != nil {
		return fmt.Errorf("looking for %s: %w", deletedFile, err)
	}
	if !slices.ContainsFunc(files.Items, func(f api.PointFile) bool { return f.Name == path.Base(deletedFile) }) {
		return fmt.Errorf("%w: point %d lacks %s", api.ErrDiffers, out.To.Point.End, deletedFile)
	}

	d.say("  the file is back: the volume and its standby disk are as they were in that second, byte by byte")
	d.report.Undone = true
	return nil
}

// awaitJournalPoint waits until retention has deleted the point before the deletion. It returns nil
// if the journal lacks it too.
func (d *demo) awaitJournalPoint(ctx context.Context) (*api.JournalPoint, error) {
	ctx, cancel := context.WithTimeout(ctx, undoPatience)
	defer cancel()

	if err := d.awaitRetention(ctx); err != nil {
		return nil, fmt.Errorf("waiting for retention to delete point %d: %w", d.before.end, err)
	}

	p, err := d.system.API().Snapshots.SnapshotAt(ctx, api.DefaultGroup, d.before.time, true)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	if err != nil || !p.Journal.Usable() {
		return nil, err
	}
	return p.Journal, nil
}

// awaitRetention asks for the point by its number, because retention spares a point that a time has
// just selected.
func (d *demo) awaitRetention(ctx context.Context) error {
	for {
		_, err := d.system.API().Snapshots.Snapshot(ctx, api.DefaultGroup, fmt.Sprint(d.before.end))
		if errors.Is(err, api.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, undoPoll); err != nil {
			return err
		}
	}
}
