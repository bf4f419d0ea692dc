package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
	time    time.Time // the end of that second
	end     uint64    // of the newest point
	content []byte
}

// awaitNextSecond records the committed state of the volume, and returns when the present second is
// over.
func (d *demo) awaitNextSecond(ctx context.Context) error {
	backend := d.system.API()
	if _, err := backend.Retention.SetRetention(ctx, api.DefaultGroup, api.RetentionSet{Retention: demoRule}); err != nil {
		return fmt.Errorf("setting the retention rule: %w", err)
	}

	next := time.Now().Truncate(time.Second).Add(time.Second)
	d.before = beforeDeletion{time: next.Add(-1), end: d.committed, content: bytes.Clone(d.truth)}
	return backoff.Sleep(ctx, time.Until(next))
}

// goBack is the second part. It reverts the volume to the second before deleteStep, and checks the
// deleted file, the volume and the standby disk.
func (d *demo) goBack(ctx context.Context) error {
	d.say("\n2. Go back\n")
	d.say("Deleting the directory was a mistake, and nobody had taken a snapshot.")
	d.say("Weir assembles the second before the deletion from its journal.\n")

	journal, err := d.awaitJournalPoint(ctx)
	if err != nil {
		return err
	}
	if journal == nil {
		d.say("This part is skipped: the node keeps no journal while its disk is nearly full.")
		return nil
	}

	// The file must be missing now, or its return would prove nothing.
	found, err := d.hasDeletedFile(ctx, fmt.Sprint(d.committed))
	if err != nil {
		return err
	}
	if found {
		return fmt.Errorf("%w: point %d still has %s", api.ErrDiffers, d.committed, deletedFile)
	}
	d.fact("lost file", "%s", deletedFile)

	request := api.RevertRequest{Volume: volume, Time: d.before.time}
	revert, err := d.system.API().Reverter.Revert(ctx, api.DefaultGroup, request, ignoreProgress)
	if err != nil {
		return fmt.Errorf("undoing the deletion: %w", err)
	}
	d.truth = d.before.content
	d.fact("restored second", "%s", api.TimeText(d.before.time))

	found, err = d.hasDeletedFile(ctx, revert.To.Point.ExactLabel())
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: point %d lacks %s", api.ErrDiffers, revert.To.Point.End, deletedFile)
	}

	if err := d.compareVolume(ctx); err != nil {
		return fmt.Errorf("after the revert: %w", err)
	}
	d.fact("volume", "has the file again, and equals that second")

	if err := d.compareDisk(); err != nil {
		return fmt.Errorf("after the revert: %w", err)
	}
	d.fact("standby disk", "equals that second, byte by byte")

	d.report.Undone = true
	return nil
}

// hasDeletedFile reports whether a recovery point contains deletedFile.
func (d *demo) hasDeletedFile(ctx context.Context, point string) (bool, error) {
	dir, name := path.Dir(deletedFile), path.Base(deletedFile)
	files, err := d.system.API().PointFiles.PointFiles(ctx, api.DefaultGroup, point, volume, dir, filesMax)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("looking for %s: %w", deletedFile, err)
	}

	return slices.ContainsFunc(files.Items, func(f api.PointFile) bool { return f.Name == name }), nil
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
