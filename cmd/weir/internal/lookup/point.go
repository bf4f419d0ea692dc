package lookup

import (
	"cmp"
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
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// PointHelp explains the POINT in VOLUME@POINT.
const PointHelp = "POINT is a snapshot's name, a point's END, or a time in this machine's zone, which selects the newest point that is not after it:\n" +
	pointtime.Forms + ".\nFor reading, latest is the newest point. The name of a protected machine stands for its boot disk."

// Found is the recovery point that VOLUME@POINT stands for. Its Point is never a time.
type Found struct {
	VolumePoint
	Snapshot api.Snapshot
	Asked    time.Time // the time by which the point was chosen, or zero
	Earlier  bool      // the point contains an earlier volume with the name, not the present one
}

// Label returns the point's name, or its end if it has none.
func (f Found) Label() string {
	return cmp.Or(f.Snapshot.Name, strconv.FormatUint(f.Snapshot.Point.End, 10))
}

// Read resolves VOLUME@POINT for a command that only reads the point. It also searches the groups
// that the volume has left. It says on the standard error which point a time has selected, and
// warns if the point contains an earlier volume with the name.
func Read(c *cobra.Command, d *client.Client, s string) (Found, error) {
	s, others := BootDisk(c.Context(), d, s)
	f, err := resolve(c, d, s, toRead)
	if err != nil {
		return f, err
	}
	if len(others) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "using the boot disk %s; the machine also has %s\n", output.Escape(f.Volume, ""), output.Escape(api.ShortList(others, 8), ""))
	}

	f.ReportChoice(c)
	if f.Earlier {
		fmt.Fprintf(c.ErrOrStderr(), "warning: point %s contains an earlier volume that was also called %s, not the present one\n", f.Label(), f.Volume)
	}
	return f, nil
}

// Change resolves VOLUME@POINT for a command that changes the point. The point must be in the
// volume's present group, and must contain the volume. The caller must deal with Earlier.
func Change(c *cobra.Command, d *client.Client, s string) (Found, error) {
	return resolveOwn(c, d, s, toChange)
}

// Delete is like Change, but assembles nothing. It refuses a time that selects a point of the
// journal.
func Delete(c *cobra.Command, d *client.Client, s string) (Found, error) {
	return resolveOwn(c, d, s, toDelete)
}

// purpose is what a command does with a point.
type purpose int

const (
	toRead purpose = iota
	toChange
	toDelete
)

func resolveOwn(c *cobra.Command, d *client.Client, s string, use purpose) (Found, error) {
	s, _ = BootDisk(c.Context(), d, s)
	f, err := resolve(c, d, s, use)
	if err == nil && VolumeIn(f.Snapshot, f.Volume) == nil {
		err = api.WithAdvice(fmt.Errorf("%w: point %s of group %s does not contain volume %s, and was not changed", api.ErrNotFound, f.Label(), f.Snapshot.Group, f.Volume),
			api.Step("name one of the point's volumes; to see them, run", "weir snapshot list"))
	}
	return f, err
}

// ReportChoice says on the standard error which point a time has selected.
func (f Found) ReportChoice(c *cobra.Command) {
	if !f.Asked.IsZero() {
		fmt.Fprintf(c.ErrOrStderr(), "using point %s of %s, %s\n", f.Label(), pointtime.Zoned(f.Snapshot.Time),
			pointtime.Answer(f.Snapshot.Time, f.Asked, f.Snapshot.Coverage))
	}
}

// Time reads a POINT as a time in this machine's zone. Relative times count from the cluster's
// clock.
func Time(st api.Status, point string) (time.Time, error) {
	return pointtime.Parse(point, st.ClusterTime().Local())
}

// SnapshotOrLatest finds a point by its name or end. api.LatestPoint selects the newest readable
// point, unless a snapshot has that name. A command that renames or deletes the point must not use
// it, because running it twice would affect two points.
func SnapshotOrLatest(ctx context.Context, d *client.Client, group, point string) (api.Snapshot, error) {
	p, notFound := d.Snapshot(ctx, group, point)
	if !errors.Is(notFound, api.ErrNotFound) || point != api.LatestPoint {
		return p, notFound
	}
	newest, found, err := api.NewestReadable(func(before uint64, limit int) ([]api.Snapshot, bool, error) {
		return d.SnapshotsBefore(ctx, group, before, limit)
	})
	if !found {
		return p, cmp.Or(err, notFound)
	}
	return newest, nil
}

// resolve tries POINT as a name or an end, and then as a time.
func resolve(c *cobra.Command, d *client.Client, s string, use purpose) (f Found, err error) {
	ctx, formerGroups := c.Context(), use == toRead
	byLabel, find := Point, d.Snapshot
	if formerGroups {
		byLabel = PointToRead
		find = func(ctx context.Context, group, point string) (api.Snapshot, error) {
			return SnapshotOrLatest(ctx, d, group, point)
		}
	}

	if f.VolumePoint, err = byLabel(ctx, d, s); err == nil {
		f.Snapshot, err = find(ctx, f.Group, f.Point)
	}
	if err == nil && f.Point == api.LatestPoint && f.Snapshot.Name != f.Point { // later requests must not see a newer point
		f.Point = f.Snapshot.Point.ExactLabel()
	}
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return f, err
	}

	notFound := err
	st, err := d.Status(ctx)
	if err != nil {
		return f, err
	}

	if notFound != nil {
		volume, point, _ := strings.Cut(s, "@")
		switch f.Asked, err = Time(st, point); {
		case err == nil:
			err = f.chooseByTime(c, d, st, volume, use)
		case !errors.Is(err, pointtime.ErrNoTime):
		case f.Group == "": // the volume was not found
			err = notFound
		case use == toDelete:
			err = api.WithAdvice(fmt.Errorf("%w: point %q", api.ErrNotFound, point),
				api.Step("give a name or a number; to see the points, run", "weir snapshot list"))
		default:
			err = pointtime.WithExamples(notFound)
		}
	}

	if err == nil && (formerGroups || !f.Asked.IsZero()) {
		err = refuseIfTimeMayBeLocked(ctx, d, st, s, f)
	}
	if v := VolumeIn(f.Snapshot, f.Volume); v != nil && v.Name == f.Volume {
		f.Earlier = isEarlier(st, f.Snapshot, *v)
	}
	return f, err
}

// chooseByTime sets f to the newest point that is not after f.Asked.
func (f *Found) chooseByTime(c *cobra.Command, d *client.Client, st api.Status, volume string, use purpose) (err error) {
	ctx := c.Context()
	_, f.Volume = SplitVolume(volume)
	if f.Group, err = GroupOfVolume(ctx, d, volume, ""); err != nil {
		return err
	}

	if use == toDelete {
		f.Snapshot, err = storedAt(ctx, d, f.Group, f.Asked)
	} else {
		f.Snapshot, err = PointAt(c, d, f.Group, f.Asked)
	}

	if err == nil && VolumeIn(f.Snapshot, f.Volume) == nil {
		err = fmt.Errorf("%w: point %s of %s, the last one before that time, does not contain volume %s", api.ErrNotFound, f.Label(), pointtime.Zoned(f.Snapshot.Time), f.Volume)
	}

	if errors.Is(err, api.ErrNotFound) && use == toRead && volume == f.Volume {
		if p, failed := newestElsewhere(c, d, st, *f); p != nil {
			f.Group, f.Snapshot, err = p.GroupID, *p, nil
			f.Snapshot.Coverage = p.Coverage.OfFormerGroup()
		} else {
			err = cmp.Or(failed, err)
		}
	}

	if err == nil {
		f.Point = f.Snapshot.Point.ExactLabel()
	}
	return err
}

// newestElsewhere searches the gateway's other groups for the point that f asks for. It returns nil
// if none contains the volume.
func newestElsewhere(c *cobra.Command, d *client.Client, st api.Status, f Found) (newest *api.Snapshot, err error) {
	present, err := st.Group(f.Group)
	if err != nil {
		return nil, err
	}

	others := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return g.ID == present.ID || !sameGateway(g, present) })
	points, err := workflow.EachGroup(c.Context(), others, func(ctx context.Context, g api.Group) (api.Snapshot, error) {
		p, err := client.Do(ctx, d, calls.GetSnapshotAt, calls.GetSnapshotAtIn{Group: g.ID, Time: f.Asked})
		if errors.Is(err, api.ErrNotFound) {
			return p, nil
		}
		return p, err
	})
	if err != nil {
		return nil, err
	}

	for _, p := range points {
		if VolumeIn(p, f.Volume) != nil && (newest == nil || p.Time.After(newest.Time)) {
			newest = &p
		}
	}

	if newest == nil || newest.Journal == nil {
		return newest, nil
	}

	assembled, err := PointAt(c, d, newest.GroupID, f.Asked)
	if err != nil {
		return nil, err
	}
	if VolumeIn(assembled, f.Volume) != nil { // otherwise the volume had left the group by then
		return &assembled, nil
	}

	newest.Journal = nil
	return newest, nil
}

// VolumeIn returns the volume of a point that has the given name or UUID, or nil.
func VolumeIn(p api.Snapshot, volume string) *api.SnapshotVolume {
	if i := slices.IndexFunc(p.Volumes, func(v api.SnapshotVolume) bool { return v.Name == volume || v.ID == volume }); i >= 0 {
		return &p.Volumes[i]
	}
	return nil
}

// MarkEarlier sets Earlier in the volumes of the points.
func MarkEarlier(st api.Status, points []api.Snapshot) {
	known := map[[3]string]bool{}
	for _, p := range points {
		for i, v := range p.Volumes {
			key := [3]string{p.GroupID, v.ID, v.Name}
			if _, ok := known[key]; !ok {
				known[key] = isEarlier(st, p, v)
			}
			p.Volumes[i].Earlier = known[key]
		}
	}
}

// isEarlier reports whether the name of v, a volume in p, now belongs to another volume of the same
// gateway.
func isEarlier(st api.Status, p api.Snapshot, v api.SnapshotVolume) (earlier bool) {
	own, err := st.Group(p.GroupID)
	if err != nil {
		return false
	}

	for _, present := range st.Volumes {
		if present.Name != v.Name || !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Has(present) && sameGateway(g, own) }) {
			continue
		}
		if appliance.SameVolume(present.ID, v.ID) {
			return false
		}
		earlier = true
	}

	return earlier
}

func sameGateway(a, b api.Group) bool {
	return (a.Gateway == nil) == (b.Gateway == nil) && (a.Gateway == nil || a.Gateway.Name == b.Gateway.Name)
}
