package web

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// defaultsPatience keeps the other settings usable while an outage has not been detected yet.
const defaultsPatience = 3 * time.Second

// defaultsView is the form for the cluster's defaults.
type defaultsView struct {
	api.Defaults
	Counts   []keepCount
	Known    bool
	Editable bool
}

// keepCount is a field of a retention rule in a form.
type keepCount struct {
	Name, Label string
	Value       *uint32
}

func keepCounts(r *api.Retention) []keepCount {
	count := func(name, label string, value *uint32) keepCount {
		return keepCount{"retention.keep_" + name, label, value}
	}
	return []keepCount{count("last", "newest", &r.Last), count("minutely", "minutely", &r.Minutely), count("hourly", "hourly", &r.Hourly),
		count("daily", "daily", &r.Daily), count("weekly", "weekly", &r.Weekly), count("monthly", "monthly", &r.Monthly), count("yearly", "yearly", &r.Yearly)}
}

func (v *visit) defaults(ctx context.Context) defaultsView {
	ctx, cancel := context.WithTimeout(ctx, defaultsPatience)
	defer cancel()
	d, err := v.site.opt.Source.Defaults(ctx)
	return defaultsView{d, keepCounts(&d.Retention), err == nil, v.status.Role != api.RoleGateway && v.viewer.MayAdminister()}
}

// defaultsPreview is the confirmation of a change of the defaults.
type defaultsPreview struct {
	api.Defaults
	Counts       []keepCount
	NewDirectory bool
}

// defaultsFragment says what new defaults would delete, with the form that sets them.
func (s *Site) defaultsFragment() *page {
	return &page{
		path:     "/settings/defaults",
		file:     "defaults.html",
		nav:      "settings",
		role:     RoleAdmin,
		fragment: true,
		long:     previewDefaults,
	}
}

func previewDefaults(ctx context.Context, v *visit, _ func(api.Progress)) (any, error) {
	in := api.DefaultsSet{Retention: new(api.Retention)}
	counts := keepCounts(in.Retention)
	for _, c := range counts {
		n, err := parseCount(v.query(c.Name))
		if err != nil {
			return nil, err
		}
		*c.Value = n
	}

	hours, err := strconv.ParseFloat(v.query("retention.keep_journal_seconds"), 64) // the form's field is in hours
	if valid := hours >= 0 && hours <= api.JournalMax.Hours(); err != nil || !valid {
		return nil, fmt.Errorf("%w: the journal must have between 0 and %.0f hours", api.ErrInvalid, api.JournalMax.Hours())
	}

	in.Retention.JournalSeconds = uint32(math.Round(hours * 3600))
	present, err := v.site.opt.Source.Defaults(ctx)
	if err != nil {
		return nil, err
	}
	if dir := v.query("standby_directory"); dir != present.StandbyDirectory { // setting it again would move it to this node
		in.StandbyDirectory = &dir
	}

	d, err := v.site.opt.Source.PreviewDefaults(ctx, in)
	return defaultsPreview{d, counts, in.StandbyDirectory != nil}, err
}

// hoursText converts seconds to hours, with enough digits to convert them back.
func hoursText(seconds uint32) string { return humanize.FtoaWithDigits(float64(seconds)/3600, 4) }

func parseCount(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%w: %q is not a whole number, or is out of range", api.ErrInvalid, text)
	}
	return uint32(n), nil
}
