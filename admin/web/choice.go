package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
)

// pointChoice is the recovery point that a page's address selects, with the parameters point and
// time. The pages' own links have both: the label identifies the point while it is stored, and the
// time finds the same point in the journal afterwards.
type pointChoice struct {
	api.Snapshot           // if Unassembled, only the nearest stored point
	At           time.Time // the time of the selected point
	Asked        time.Time // zero unless the user has given a time
	Newest       bool      // the address names no point
	Unassembled  bool      // only the journal has the point
}

// Label returns the exact label of the point, or "" if it must be assembled first.
func (c pointChoice) Label() string {
	if c.Unassembled {
		return ""
	}
	return c.Point.ExactLabel()
}

// Title names the point by its time.
func (c pointChoice) Title() string {
	switch {
	case c.Name != "" && !c.Unassembled:
		return "Snapshot " + c.Name + " of " + momentText(c.At)
	case c.Newest:
		return "Newest recovery point, of " + momentText(c.At)
	}
	return "Recovery point of " + momentText(c.At)
}

// Answer says how far the point lies before the time that the user has given, and whether it lacks
// changes.
func (c pointChoice) Answer() string { return pointtime.Answer(c.At, c.Asked, c.Coverage) }

// Selector returns the time with which links and forms select the point.
func (c pointChoice) Selector() time.Time {
	if c.Coverage == nil {
		return c.At
	}
	return c.Coverage.Selector()
}

func (c pointChoice) query() url.Values { return pointQuery(c.Label(), c.Selector()) }

// pointQuery returns the parameters that select a point. Either argument may be empty.
func pointQuery(label string, at time.Time) url.Values {
	query := url.Values{}
	if label != "" {
		query.Set("point", label)
	}
	if !at.IsZero() {
		query.Set("time", at.UTC().Format(time.RFC3339Nano))
	}
	return query
}

// choosePoint returns the point that the address selects, or else the newest readable one.
func (v *visit) choosePoint(ctx context.Context, group string) (pointChoice, error) {
	source := v.site.opt.Source
	label := v.query("point")
	timeText := v.query("time")
	if label == "" && timeText == "" {
		return v.newestPoint(ctx, group)
	}

	if label != "" {
		stored, err := source.Snapshot(ctx, group, label)
		if timeText == "" || !errors.Is(err, api.ErrNotFound) {
			return pointChoice{Snapshot: stored, At: stored.Time}, err
		}
	}

	asked, err := parseTime(timeText, v.status.ClusterTime())
	if err != nil {
		return pointChoice{}, err
	}

	nearest, err := source.SnapshotAt(ctx, group, asked)
	if err != nil {
		return pointChoice{}, err
	}

	choice := pointChoice{Snapshot: nearest, At: nearest.Time, Unassembled: nearest.Journal.Usable()}
	if choice.Unassembled {
		choice.At = nearest.Journal.Time
	}

	// A link to one point must not lead to the data of another.
	_, _, exact := api.ParseExactLabel(label)
	replaced := exact && !choice.Unassembled && choice.Label() != label
	switch {
	case label == "":
		choice.Asked = asked
	case replaced || !choice.Selector().Equal(asked):
		return pointChoice{}, api.Advise(fmt.Errorf("%w: the recovery point of %s is no longer available", api.ErrNotFound, momentText(asked)),
			"enter another time; the last point before it is from %s", momentText(choice.At))
	}

	return choice, nil
}

func (v *visit) newestPoint(ctx context.Context, group string) (pointChoice, error) {
	newest, found, err := api.NewestReadable(func(before uint64, limit int) ([]api.Snapshot, bool, error) {
		return v.site.opt.Source.SnapshotsBefore(ctx, group, before, limit)
	})
	if err != nil {
		return pointChoice{}, err
	}
	if !found {
		return pointChoice{}, errNoPoint
	}
	return pointChoice{Snapshot: newest, At: newest.Time, Newest: true}, nil
}

var errNoPoint = fmt.Errorf("%w: there is no recovery point yet", api.ErrNotFound)

// restoreTarget is the machine or group of a restore page or a file browser, at the chosen point.
type restoreTarget struct {
	Name    string
	Ref     string         // identifies the group in API calls
	Base    string         // the path of the page of the machine or group
	Group   api.Group      // zero if this daemon does not have it
	Machine *machineDetail // nil for a group of volumes

	Point   *pointChoice  // nil if the address selects none
	Problem *api.Problem  // why it selects none
	Disks   []machineDisk // the volumes in the point
	Volume  string        // the chosen one
}

// restoreTarget returns an error only if the machine or group is unknown. With a bad time, the page
// still offers to choose another.
func (v *visit) restoreTarget(ctx context.Context) (restoreTarget, error) {
	target, unknown := v.machineOrGroup()
	if target.Ref == "" {
		return target, unknown
	}

	choice, err := v.choosePoint(ctx, target.Ref)
	switch {
	case err == nil:
		target.Point = &choice
	case unknown != nil: // a deleted group is known only by its points
		return target, unknown
	default:
		target.Problem = api.ProblemOf(v.explainOutage(err))
	}

	target.chooseVolume(v.query("volume"), choice.Snapshot)
	return target, nil
}

// machineOrGroup fills in the fields that do not depend on the point. For an unknown group, it
// returns them together with the error.
func (v *visit) machineOrGroup() (restoreTarget, error) {
	if v.http.PathValue("machine") != "" {
		m, err := v.machine()
		return restoreTarget{Name: m.Title(), Ref: m.GroupID, Base: "/machines/" + m.GroupID, Group: m.Own, Machine: &m}, err
	}

	ref := v.http.PathValue("group")
	g, err := v.group()
	switch {
	case err == nil && g.Gateway != nil:
		ref = g.ID
	case err == nil:
		ref = g.Name
	}

	return restoreTarget{Name: cmp.Or(g.Title(), ref), Ref: ref, Base: "/groups/" + url.PathEscape(ref), Group: g}, err
}

// chooseVolume lists the volumes of a point, and chooses the first unless one is requested.
func (t *restoreTarget) chooseVolume(requested string, point api.Snapshot) {
	if t.Machine != nil {
		t.Disks = t.Machine.disksAt(point)
	} else {
		for _, x := range point.Volumes {
			t.Disks = append(t.Disks, machineDisk{Name: x.Name, Volume: x.Name, Size: x.Size})
		}
	}

	t.Volume = requested
	if requested == "" && len(t.Disks) > 0 {
		t.Volume = t.Disks[0].Volume
	}
}

// Lacks reports whether the chosen point is known not to have the chosen volume.
func (t restoreTarget) Lacks() bool {
	has := slices.ContainsFunc(t.Disks, func(d machineDisk) bool { return d.Volume == t.Volume })
	return !has && t.Point != nil && !t.Point.Unassembled
}

// Address returns the address of a page below Base for a volume at the chosen point.
func (t restoreTarget) Address(page, volume string) string {
	return t.Base + page + "?" + t.query(volume).Encode()
}

func (t restoreTarget) query(volume string) url.Values {
	query := url.Values{}
	if t.Point != nil {
		query = t.Point.query()
	}
	if volume != "" {
		query.Set("volume", volume)
	}
	return query
}

// subject names the machine, or else the chosen volume.
func (t restoreTarget) subject() string {
	if t.Machine != nil {
		return t.Name
	}
	if t.Volume == "" {
		return "group " + t.Name
	}
	return "volume " + t.Volume
}
