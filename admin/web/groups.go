package web

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

const (
	cardsMax   = 3  // groups that the overview shows in full
	rowsMax    = 50 // groups that all get a row
	urgentRows = 12 // with more groups, the number that get a row; the rest are only named
)

// fleet is the summary of many groups.
type fleet struct {
	All    int
	Counts []standingCount
	Rows   []groupRow
	Rest   []api.Glance
	Role   api.Role

	HasMachines bool
}

// isEmptyDefault reports whether g is the default group, which every gateway has, and has no volume.
func isEmptyDefault(g api.Group) bool { return g.Name == api.DefaultGroup && len(g.Volumes) == 0 }

// isListed reports whether lists show a group. They leave out the empty default group, unless it has
// a problem, or recovery points of former volumes that only its page leads to.
func isListed(g api.Group) bool {
	if !isEmptyDefault(g) {
		return true
	}
	hasFormerVolumes := len(g.DeletedVolumes) > 0 || (g.Gateway != nil && g.Committed.End > 0)
	return hasFormerVolumes || groupLabel(g).Mark != "ok"
}

// listedGroups returns the groups that have a volume, or for which isListed is true.
func listedGroups(st api.Status) []api.Group {
	return slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool {
		return !isListed(g) && !slices.ContainsFunc(st.Volumes, g.Has)
	})
}

// groupRow is a group in a table.
type groupRow struct {
	api.Glance
	Word  stateLabel
	Notes []string // why it has that state
	Drill lastDrill
}

// NamesVolumes reports whether the row must list the attached volumes, because the name of their
// group does not say which they are.
func (r groupRow) NamesVolumes() bool {
	namedAfterVolume := len(r.Volumes) == 1 && r.Volumes[0] == path.Base(r.Group.Title())
	return r.Attached() && len(r.Volumes) > 0 && !namedAfterVolume
}

// groupRowOf states first whether the group is protected. A protected machine has its own state,
// unless its group has a worse problem.
func groupRowOf(st api.Status, g api.Glance) groupRow {
	row := groupRow{
		Glance: g,
		Word:   stateLabel{standingMark(g.Standing), sentence(g.Standing.Label())},
		Drill:  lastDrillOf(st, g.Group),
	}

	if g.Why != "" {
		row.Notes = []string{g.Why}
	}

	p := g.Protection
	if p == nil {
		switch r := g.Recovery; {
		case g.Standing == api.InStep:
			row.Word.Text, row.Notes = "Protected", []string{g.Standing.Label()}
		case g.Standing == api.Lagging && r.State == api.RecoveryReady && g.Gateway != nil && g.Gateway.Current() && !g.LagUnknown:
			// A node cannot tell a slow link from the interval between the rounds of a protected
			// machine.
			row.Word, row.Notes = stateLabel{"ok", "Protected"}, []string{"within its RPO of " + spanText(r.LagLimitSeconds)}
		}

		if row.Word.Mark == "ok" && g.Recovery.OneComputer {
			row.Word = stateLabel{"idle", "One computer"}
		}
		return row
	}

	machine := machineLabel(g.Group)
	groupIsWorse := g.Standing == api.NeedsPerson || g.Standing == api.Moving || g.Standing == api.Lagging && (machine.Mark == "ok" || g.CutOff)
	if machine.Mark == "bad" || !groupIsWorse {
		row.Word, row.Notes = machine, p.Problems()
	}
	return row
}

type standingCount struct {
	Standing api.Standing
	Count    int
}

// Text returns the label that follows the count.
func (s standingCount) Text() string {
	if s.Count != 1 && s.Standing == api.NeedsPerson {
		return "need attention"
	}
	return s.Standing.Label()
}

// fleetOf counts the listed groups, and gives a row to those for which row returns true.
func fleetOf(st api.Status, row func(rank int, g api.Glance) bool) fleet {
	st.Groups = listedGroups(st)
	f := fleet{All: len(st.Groups), Role: st.Role}
	count := map[api.Standing]int{}
	for i, g := range st.Glances() {
		count[g.Standing]++
		f.HasMachines = f.HasMachines || !g.Attached()
		if row(i, g) {
			f.Rows = append(f.Rows, groupRowOf(st, g))
		} else {
			f.Rest = append(f.Rest, g)
		}
	}

	for _, s := range api.Standings() {
		f.Counts = append(f.Counts, standingCount{s, count[s]})
	}

	return f
}

// overviewRow returns the test for which of the groups get a row on the overview: all if they are
// few, and else the most urgent.
func overviewRow(groups int) func(rank int, g api.Glance) bool {
	return func(rank int, g api.Glance) bool {
		if groups <= rowsMax {
			return g.Standing != api.Unused || g.Protection != nil
		}
		return rank < urgentRows && g.Why != "" && g.Standing != api.MovedAway
	}
}

// groupFilter is the viewer's search on the groups page.
type groupFilter struct {
	Find     string
	Standing api.Standing
	Enroll   bool // the form that protects a server is open
}

func (f groupFilter) fits(_ int, g api.Glance) bool {
	has := func(name string) bool { return strings.Contains(strings.ToLower(name), strings.ToLower(f.Find)) }
	return (f.Standing == "" || f.Standing == g.Standing) && (has(g.Group.Title()) || slices.ContainsFunc(g.Volumes, has))
}

func (s *Site) groupsPage() *page {
	return &page{
		path: "/groups",
		file: "groups.html",
		nav:  "points",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			q := v.http.URL.Query()
			v.title, v.model = "Groups", groupFilter{strings.TrimSpace(q.Get("find")), api.Standing(q.Get("state")), q.Has("enroll")}
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			return []part{{"groups", "grouplist", fleetOf(v.status, v.model.(groupFilter).fits)}}, nil
		},
	}
}

var standingMarks = map[api.Standing]string{
	api.NeedsPerson: "bad",
	api.Moving:      "busy",
	api.Lagging:     "warn",
	api.InStep:      "ok",
}

func standingMark(s api.Standing) string { return cmp.Or(standingMarks[s], "idle") }

// someNames lists the first few names.
func someNames(names []string) string {
	const most = 3
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
