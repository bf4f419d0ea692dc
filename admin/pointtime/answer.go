package pointtime

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Zoned returns the time of a selected point in the local zone, with the name of that zone.
func Zoned(t time.Time) string { return t.Local().Format(time.DateTime + " MST") }

// Answer says how far a point lies before the time that was asked for, and whether it lacks
// changes. Every command and page that selects by time prints it after the point's time. c is nil
// if the daemon has not said what the point lacks. If c describes another point, for which this one
// stands in during a preview, Answer gives only the distance.
func Answer(point, asked time.Time, c *api.Coverage) string {
	if c == nil {
		c = &api.Coverage{Point: point, From: point}
	}
	if !c.Point.Equal(point) || point.After(asked) {
		return distance(point, asked)
	}

	return distance(point, asked) + missing(c, asked) + clockNote(c)
}

// clockNote explains a point that is earlier than the cluster's clock alone would require. The
// result is empty, or begins with a semicolon.
func clockNote(c *api.Coverage) string {
	if c.Clock == nil {
		return ""
	}
	return fmt.Sprintf("; the gateway's clock was %s ahead of the cluster's, so the point was chosen to be early enough by both: "+
		"it is from %s by the gateway's clock", time.Duration(c.Clock.Seconds)*time.Second, Zoned(c.Clock.Point))
}

// missing says which changes the selected point lacks. The result begins with a semicolon.
func missing(c *api.Coverage, asked time.Time) (text string) {
	switch c.State {
	case api.CoverageComplete:
		return "; nothing changed until then"
	case api.CoverageMissing:
		text = "; changes " + between(c.From, asked) + " are missing"
	default:
		text = "; Weir cannot tell whether changes " + between(c.From, asked) + " are missing"
	}

	switch {
	case !c.Next.IsZero():
		text += "; the next point is from " + Zoned(c.Next)
	case c.State != "":
		text += "; no later point has arrived yet"
	}
	return text
}

// between describes a period, with the date only if it spans days, and with milliseconds only if it
// is short.
func between(from, to time.Time) string {
	from, to = from.Local(), to.Local()
	layout := time.TimeOnly
	switch {
	case from.Format(time.DateOnly) != to.Format(time.DateOnly):
		layout = time.DateTime
	case to.Sub(from) < time.Second:
		layout += ".000"
	}
	return "between " + from.Format(layout) + " and " + to.Format(layout)
}

// distance says how far a point lies before the time that was asked for.
func distance(point, asked time.Time) string {
	switch gap := asked.Sub(point).Truncate(time.Second); {
	case gap < 0:
		return (-gap).String() + " after the requested time"
	case gap == 0:
		return "at the requested time"
	case gap >= 48*time.Hour:
		return fmt.Sprintf("%d days and %d hours before the requested time", gap/(24*time.Hour), gap%(24*time.Hour)/time.Hour)
	default:
		return gap.String() + " before the requested time"
	}
}

// NotFound returns the api.ErrNotFound for a label that no point has. A label that seems to be
// meant as a time gets examples, because "not found" would suggest that the history is gone.
func NotFound(label string) error {
	_, err := Parse(label, time.Now())
	likeTime := strings.ContainsAny(label, ": /@,") || dateLike.MatchString(label)
	if likeTime && errors.Is(err, ErrNoTime) {
		return unknownForm(label)
	}
	return fmt.Errorf("%w: point %q", api.ErrNotFound, label)
}

// WithExamples adds the ways to give a point to the error for a point that was not found. It
// is for commands that accept a time.
func WithExamples(notFound error) error {
	if api.ProblemOf(notFound).Action != "" { // it has them, or is about something else, such as the group
		return notFound
	}
	return api.WithAdvice(notFound,
		api.Step("give a name, a number or a time: "+Forms+"; to see the points, run", "weir snapshot list"))
}

// unknownForm is a label that is neither the name of a point nor a time.
type unknownForm string

func (e unknownForm) Error() string {
	return fmt.Sprintf(`%q is neither the name of a point nor a time such as "2026-12-24 14:00:30" or "10 minutes ago"`, string(e))
}

func (unknownForm) Unwrap() error { return api.ErrNotFound }
