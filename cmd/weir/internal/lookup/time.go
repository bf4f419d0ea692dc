package lookup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// PreviewAt returns the point that a time selects, and assembles nothing. If the result has a
// usable Journal, it is only the nearest stored point, which may be after the time.
func PreviewAt(ctx context.Context, d *client.Client, group string, t time.Time) (api.Snapshot, error) {
	return client.Do(ctx, d, calls.GetSnapshotAt, calls.GetSnapshotAtIn{Group: group, Time: t, OrLater: true})
}

// PointAt returns the newest point that is not after t. If that point is only in the journal,
// PointAt has it assembled, and shows the cost and the progress on the standard error. The result
// has no Journal.
func PointAt(c *cobra.Command, d *client.Client, group string, t time.Time) (api.Snapshot, error) {
	stored, err := PreviewAt(c.Context(), d, group, t)
	journal := stored.Journal
	if err != nil || journal == nil {
		return stored, err
	}

	stored.Journal = nil
	fmt.Fprintln(c.ErrOrStderr(), output.Escape(journal.Text(time.Local), ""))
	if !journal.Usable() {
		return stored, nil
	}

	quiet, _ := c.Flags().GetBool("json") // false for a command without that flag
	bar := output.NewBar(c.ErrOrStderr(), quiet)
	defer bar.Close()

	p, err := client.Follow(c.Context(), d, calls.AssembleSnapshot, calls.AssembleSnapshotIn{Group: group, Time: t}, func(at api.Progress) {
		at.Note = "" // it is printed above
		bar.Report(at)
	})
	if errors.Is(err, api.ErrForbidden) {
		// Unlike the preview, this call refuses a stored point that is after the time.
		if stored, failed := client.Do(c.Context(), d, calls.GetSnapshotAt, calls.GetSnapshotAtIn{Group: group, Time: t}); failed == nil {
			fmt.Fprintln(c.ErrOrStderr(), "warning: you may not have a point assembled, so the stored point is used")
			stored.Journal = nil
			stored.Coverage = nil // it describes the point of the journal
			return stored, nil
		}
	}
	if err != nil {
		return api.Snapshot{}, err
	}

	p.Journal = nil
	return p, CheckAnnounced(p, journal.Time)
}

// CheckAnnounced returns an error if a time has selected another point than the one of the
// announced time, which the user has seen.
func CheckAnnounced(selected api.Snapshot, announced time.Time) error {
	if selected.Time.Equal(announced) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the time no longer selects the point of %s, but that of %s; nothing was changed",
		api.ErrConflict, pointtime.Zoned(announced), pointtime.Zoned(selected.Time)), "to use that point, repeat the command")
}

// PointOfGroup replaces a time by the label of the point that it selects, unless a point has that
// name or end. It returns the label of a point unchanged, and refuses any other text.
func PointOfGroup(c *cobra.Command, d *client.Client, group, point string) (string, error) {
	if point == "" || point == api.LatestPoint {
		return point, nil
	}

	_, err := d.Snapshot(c.Context(), group, point)
	if !errors.Is(err, api.ErrNotFound) {
		return point, err
	}
	if !looksLikeTime(point) {
		return "", pointtime.WithExamples(err)
	}

	st, err := d.Status(c.Context())
	if err != nil {
		return "", err
	}

	var found Found
	if found.Asked, err = Time(st, point); err != nil {
		return "", err
	}
	if found.Snapshot, err = PointAt(c, d, group, found.Asked); err != nil {
		return "", err
	}
	found.ReportChoice(c)

	// The end is the better label if it is unambiguous, because it is also valid in an iSCSI name.
	end := strconv.FormatUint(found.Snapshot.Point.End, 10)
	if p, err := d.Snapshot(c.Context(), group, end); err == nil && p.Point.Digest == found.Snapshot.Point.Digest {
		return end, nil
	}
	return found.Snapshot.Point.ExactLabel(), nil
}

func looksLikeTime(point string) bool {
	_, err := pointtime.Parse(point, time.Now())
	return !errors.Is(err, pointtime.ErrNoTime)
}

// Export replaces VOLUME@TIME by the name of the export of that point, unless a clone or a snapshot
// has that name. It returns any other text unchanged.
func Export(c *cobra.Command, d *client.Client, export string) (string, error) {
	volume, point, _ := strings.Cut(export, "@")
	if !looksLikeTime(point) {
		return export, nil
	}

	clones, err := d.Clones(c.Context())
	if err != nil || slices.ContainsFunc(clones, func(clone api.Clone) bool { return clone.Name == point }) {
		return export, err
	}

	group, err := GroupOfVolume(c.Context(), d, volume, "")
	if err != nil {
		return "", err
	}

	point, err = PointOfGroup(c, d, group, point)
	return volume + "@" + point, err
}

// storedAt is PointAt for a point that must already be stored.
func storedAt(ctx context.Context, d *client.Client, group string, t time.Time) (api.Snapshot, error) {
	p, err := PreviewAt(ctx, d, group, t)
	if err != nil || p.Journal == nil {
		return p, err
	}
	return p, api.WithAdvice(fmt.Errorf("%w: that time selects the point of %s, which is not stored, but only in the journal; nothing was deleted",
		exit.ErrUsage, pointtime.Zoned(p.Journal.Time)),
		api.Step("to see the stored points, run", "weir snapshot list"), api.Step("to shorten the journal, see", "weir snapshot retention --help"))
}
