package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/target/shell"
)

// functions returns the functions that templates can call.
func (s *Site) functions() template.FuncMap {
	return template.FuncMap{
		"asset":         s.assets.url,
		"bytes":         func(n any) string { return humanize.IBytes(toUint(n)) },
		"count":         func(n any) string { return humanize.Comma(int64(min(toUint(n), 1<<62))) },
		"plural":        func(n int, noun string) string { return english.Plural(n, noun, "") },
		"rate":          func(n any) string { return rateText(toFloat(n)) },
		"space":         forecast.Text,
		"span":          spanText,
		"lag":           lagText,
		"grouplag":      groupLagText,
		"hours":         hoursText,
		"took":          tookText,
		"now":           time.Now,
		"zone":          zoneOf,
		"moment":        momentText,
		"coverage":      coverageText,
		"date":          dateText,
		"iso":           func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"exact":         func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) },
		"failback":      failbackPath,
		"percent":       percentText,
		"ratio":         ratioText,
		"group":         groupLabel,
		"migration":     migrationText,
		"disk":          diskLabel,
		"loss":          lossLabel,
		"contact":       api.ContactLabel,
		"advice":        func(text string) []api.AdviceLine { return adviceBlocks(s.opt.HomeNames().Replace(text)) },
		"has":           slices.Contains[[]string],
		"runbook":       api.RunbookOf,
		"manual":        func(page string) string { return api.ManualPath + page },
		"detail":        func(p *api.Problem) string { return s.opt.HomeNames().Replace(detailText(p)) },
		"class":         classes.Name,
		"classes":       func() []classes.Class { return classes.All[:] },
		"homename":      func(name string) string { return s.opt.Source.Status().TitleOf(name) },
		"listed":        listedGroups,
		"stranded":      servedElsewhere,
		"base":          path.Base,
		"volumes":       volumesText,
		"hundred":       func(fraction float64) float64 { return 100 * fraction },
		"minute":        minuteText,
		"changes":       changesOf,
		"path":          url.PathEscape,
		"ref":           groupRef,
		"mark":          standingMark,
		"some":          someNames,
		"word":          shell.Word,
		"query":         url.QueryEscape,
		"join":          strings.Join,
		"dict":          dict,
		"difference":    func(a, b int64) int64 { return a - b },
		"add1":          func(n int) int { return n + 1 },
		"sensitivities": sensitivities,
		"roles":         func() []string { return roleNames[RoleViewer:] },
		"weekdays":      func() []string { return []string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"} },
		"json":          func(v any) (string, error) { b, err := json.Marshal(v); return string(b), err },
	}
}

// groupRef returns the name of a group for use in a path. At a provider it returns the ID, because
// groups of different gateways can have the same name.
func groupRef(g api.Group) string {
	if g.Gateway != nil {
		return g.ID
	}
	return url.PathEscape(g.Name)
}

// volumesText names all the volumes, as in "volumes db and web".
func volumesText(names []string) string {
	return english.PluralWord(len(names), "volume", "") + " " + english.WordSeries(names, "and")
}

// dict builds a map from names and values, to pass several arguments to a template.
func dict(pairs ...any) (map[string]any, error) {
	out := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		name, ok := pairs[i].(string)
		if !ok {
			return nil, fmt.Errorf("dict: name %v is no string", pairs[i])
		}
		out[name] = pairs[i+1]
	}
	return out, nil
}

func toUint(n any) uint64 {
	switch v := n.(type) {
	case int64:
		return uint64(max(v, 0))
	case int:
		return uint64(max(v, 0))
	case uint64:
		return v
	case float64:
		return uint64(max(v, 0))
	}
	return 0
}

func toFloat(n any) float64 {
	switch v := n.(type) {
	case float64:
		return v
	case float32:
		return float64(v)
	}
	return float64(toUint(n))
}

func rateText(n float64) string { return humanize.IBytes(uint64(max(n, 0))) + "/s" }

// tookText formats a latency given in seconds, with three significant digits.
func tookText(s float64) string {
	switch {
	case s < 1e-3:
		return fmt.Sprintf("%.0f µs", s*1e6)
	case s < 1:
		return fmt.Sprintf("%.3g ms", s*1e3)
	}
	return fmt.Sprintf("%.3g s", s)
}

func lagText(s float64) string {
	if s <= 0 {
		return "none"
	}
	return spanText(s)
}

// bareSubject matches a detail that only names its subject, such as `volume "a"` or `volume "a" in
// point 4`.
var bareSubject = regexp.MustCompile(`^[a-z]+ "(\\.|[^"\\])*"($|;| in | with )`)

// detailText returns a problem's detail without the prefix that names its kind.
func detailText(p *api.Problem) string {
	if p.Detail == "" {
		return p.Title
	}
	detail := p.Cause()
	if errors.Is(p, api.ErrNotFound) && bareSubject.MatchString(detail) {
		return "There is no " + detail + "."
	}
	return detail
}

// percentText formats a percentage. It never rounds up to 100.
func percentText(n any) string {
	f := toFloat(n)
	if f > 99 && f < 100 {
		return fmt.Sprintf("%.1f %%", min(f, 99.9))
	}
	if f < 0 && f >= -0.5 { // would be printed as -0
		f = 0
	}
	return fmt.Sprintf("%.0f %%", f)
}

// ratioText says how many host bytes one byte on the wire stands for.
func ratioText(host, wire uint64) string {
	switch {
	case host == 0 || wire == 0:
		return "–"
	case host < wire:
		return fmt.Sprintf("%.2f\u00a0:\u00a01", float64(host)/float64(wire))
	}
	return fmt.Sprintf("%.1f\u00a0:\u00a01", float64(host)/float64(wire))
}
