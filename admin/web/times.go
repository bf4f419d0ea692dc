package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
)

// zone is the daemon's time zone at one moment. All pages show and read times in it, as do the
// daemon's messages and mails.
type zone struct {
	Name   string
	Offset int // seconds east of UTC
}

func zoneOf(t time.Time) (z zone) {
	z.Name, z.Offset = t.Local().Zone()
	return z
}

func (z zone) String() string {
	if z.Offset == 0 {
		return z.Name
	}
	return z.Name + time.Time{}.In(time.FixedZone("", z.Offset)).Format(" (UTC-07:00)")
}

// momentText formats a time in full. Entering the text for a recovery point in a form selects that
// point.
func momentText(t time.Time) string { return t.Local().Format("2 Jan 2006 15:04:05 MST") }

// dateText is a shorter form of momentText. It leaves out the date if that is today, and otherwise
// the seconds.
func dateText(t time.Time) string {
	switch t = t.Local(); {
	case t.IsZero():
		return "–"
	case t.Format(time.DateOnly) == time.Now().Format(time.DateOnly):
		return t.Format("15:04:05 MST")
	}
	return t.Format("2 Jan 2006 15:04 MST")
}

// parseTime reads the text of a time field. It accepts the same forms as the commands.
func parseTime(text string, now time.Time) (time.Time, error) {
	t, err := pointtime.Parse(text, now.Local())
	if errors.Is(err, pointtime.ErrNoTime) {
		return t, notATime(text)
	}
	return t, err
}

// isTime reports whether a text has the form of a time, although that time may be invalid.
func isTime(text string) bool {
	_, err := pointtime.Parse(text, time.Now())
	return !errors.Is(err, pointtime.ErrNoTime)
}

// serveTime converts the text of a time field to RFC 3339 for assets/forms.js. With the parameter
// or_name, the answer to a text of another form is "".
func (s *Site) serveTime(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")

	text := r.URL.Query().Get("text")
	if r.URL.Query().Has("or_name") && !isTime(text) {
		_ = json.NewEncoder(w).Encode("") // the client may have disconnected
		return
	}

	t, err := parseTime(text, s.opt.Source.Status().ClusterTime())
	if err != nil {
		p := api.ProblemOf(err)
		w.WriteHeader(p.Status)
		_ = json.NewEncoder(w).Encode(p) // the client may have disconnected
		return
	}

	_ = json.NewEncoder(w).Encode(t.Local().Format(time.RFC3339Nano))
}

// minuteText formats a time of the last 24 hours, without seconds.
func minuteText(t time.Time) string {
	t = t.Local()
	if t.YearDay() != time.Now().YearDay() {
		return t.Format("15:04 MST") + " yesterday"
	}
	return t.Format("15:04 MST")
}

// notATime returns the error for the text of a time field that has no known form.
func notATime(text string) error {
	return api.Advise(fmt.Errorf("%w: the text %q is not a time", api.ErrInvalid, text), "write it like %s", pointtime.Forms)
}

// coverageText says whether the point that a time has selected lacks changes.
func coverageText(c *api.Coverage) string { return pointtime.Answer(c.Point, c.Asked, c) }
