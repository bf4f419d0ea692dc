package admin

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/pointtime"
)

// pointLabels lets the parameters that take a point's name or end also take a time. Only a time with
// a date and a zone counts, because the caller's zone is unknown.
type pointLabels struct{ b Backend }

// timeOf returns the time that a label stands for. A snapshot with that name takes precedence, and
// an error of its lookup is left to the call that uses the label.
func (l pointLabels) timeOf(ctx context.Context, group, label string) (_ time.Time, isTime bool) {
	t, isTime := pointtime.ParseAbsolute(label)
	if !isTime {
		return t, false
	}

	_, err := l.b.Snapshots.Snapshot(ctx, group, label)
	return t, errors.Is(err, api.ErrNotFound)
}

// resolve replaces a time in label by the exact label of the point that it selects. For an operator,
// it has a point of the journal assembled.
func (l pointLabels) resolve(ctx context.Context, group string, label *string, report func(api.Progress)) error {
	t, isTime := l.timeOf(ctx, group, *label)
	if !isTime {
		return nil
	}

	p, err := l.b.Snapshots.SnapshotAt(ctx, group, t, true)
	if err != nil {
		return err
	}

	if p.Journal.Usable() {
		if who := auth.From(ctx); !who.Role.May(auth.Operator) {
			return forbidden(who, auth.Operator)
		}
		if p, err = l.b.Snapshots.AssembleSnapshot(ctx, group, t, report); err != nil {
			return err
		}
	}

	*label = p.Point.ExactLabel()
	return nil
}

// preview is resolve for a dry run. It assembles nothing, and uses the nearest stored point.
func (l pointLabels) preview(ctx context.Context, group string, label *string) error {
	t, isTime := l.timeOf(ctx, group, *label)
	if !isTime {
		return nil
	}

	p, err := l.b.Snapshots.SnapshotAt(ctx, group, t, true)
	*label = p.Point.ExactLabel()
	return err
}

// resolveForVolume is resolve for the present group of a volume.
func (l pointLabels) resolveForVolume(ctx context.Context, volume string, label *string, report func(api.Progress)) error {
	if _, isTime := pointtime.ParseAbsolute(*label); !isTime {
		return nil
	}

	v, err := findVolume(ctx, l.b, volume)
	if err != nil {
		return err
	}
	return l.resolve(ctx, cmp.Or(v.GroupID, v.Group), label, report)
}

// resolveReference is resolve for VOLUME or VOLUME@POINT.
func (l pointLabels) resolveReference(ctx context.Context, reference *string) error {
	volume, label, hasPoint := strings.Cut(*reference, "@")
	if !hasPoint {
		return nil
	}

	err := l.resolveForVolume(ctx, volume, &label, noReport)
	*reference = volume + "@" + label
	return err
}

// resolveFailover prepares the points of a failover. The failover itself selects those of at and time.
func (l pointLabels) resolveFailover(ctx context.Context, in *api.FailoverGroupsRequest, report func(api.Progress)) error {
	copyTime(in.At, &in.Time)

	for group, label := range in.Points {
		var err error
		if in.DryRun {
			err = l.preview(ctx, group, &label)
		} else {
			err = l.resolve(ctx, group, &label, report)
		}
		if err != nil {
			return err
		}

		in.Points[group] = label
	}

	return nil
}

// copyTime sets a request's time from its parameter for a point, unless the caller has set it. Such
// a request uses the time only if no point has that name.
func copyTime(label string, at *time.Time) {
	if t, isTime := pointtime.ParseAbsolute(label); isTime && at.IsZero() {
		*at = t
	}
}
