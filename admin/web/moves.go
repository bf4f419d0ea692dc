package web

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// moveBanner reports groups that are on their way between two sites, with the next step. It takes
// the place of the situation at a site that has only attached volumes.
type moveBanner struct {
	ID, Mark      string
	Heading, Text string
	Advice        string
	Failback      api.FailbackScope // zero unless it is about a failback
	OffersServing bool
	Related       []api.Alert // the problems that it accounts for
}

// addMoves adds a banner for each failback, and one for the groups that nothing protects since
// their cutover. They replace the banners of the problems that follow from them.
func (b *banners) addMoves(st api.Status) {
	for _, run := range st.Failbacks {
		move := failbackBanner(run)
		move.Related = b.takeNotices(func(a api.Alert) bool { return followsFromFailback(st, run, a) })
		b.Moves = append(b.Moves, move)
	}

	cutOver := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool {
		unprotected := g.Elsewhere != nil && g.Recovery.AtRisk() && !g.Recovery.Degraded()
		return !unprotected || len(activityOf(st, g.ID).Failbacks) > 0
	})
	if len(cutOver) == 0 {
		return
	}

	slices.SortFunc(cutOver, func(a, b api.Group) int { return cmp.Compare(a.Title(), b.Title()) })
	move := cutoverBanner(st, cutOver)
	move.Related = b.takeNotices(func(a api.Alert) bool {
		return a.Rule == api.RuleUnprotected && slices.ContainsFunc(cutOver, func(g api.Group) bool { return isAbout(a, g) })
	})
	b.Cutovers = append(b.Cutovers, move)
}

func failbackBanner(run api.FailbackRun) moveBanner {
	move := moveBanner{
		ID:       "failback-" + run.ID,
		Mark:     "busy",
		Heading:  upperFirst(run.Title()) + " is failing back.",
		Text:     "Stage: " + run.Text() + ".",
		Advice:   cmp.Or(run.Advice(), run.Action),
		Failback: run.FailbackScope,
	}

	switch health := run.Health(); {
	case health.State != api.HealthOK:
		move.Text = upperFirst(health.Reason)
		if closed := run.ClosedText(); closed != "" {
			move.Text += "; " + closed
		}
		move.Advice = health.Action
	case len(run.WaitsFor) > 0:
		move.Text = "The failback waits for its authorization on " + english.WordSeries(run.WaitsFor, "and") + "."
	}

	if move.Advice != "" || run.ClosedText() != "" {
		move.Mark = "warn"
	}
	return move
}

func cutoverBanner(st api.Status, groups []api.Group) moveBanner {
	move := moveBanner{ID: "cutover", Mark: "warn"}
	var titles, volumes []string
	var arrivals []api.Arrival
	for _, g := range groups {
		titles = append(titles, g.Title())
		volumes = append(volumes, g.Volumes...)
		arrivals = append(arrivals, api.Arrival{Elsewhere: *g.Elsewhere})
		move.OffersServing = move.OffersServing || (st.Role == api.RoleProvider && g.Elsewhere.Servable())
	}

	move.Heading = groupsSubject(titles, "has", "have") + " moved in a cutover."
	move.Text = "Nothing protects " + english.PluralWord(len(volumes), "volume", "") + " " + api.ShortList(volumes, titlesShown) + "."
	move.Advice = api.Steps(append([]string{api.ArrivalAdvice(arrivals...)}, closeSteps(groups)...)...)
	return move
}

// closeSteps returns, for each gateway, the step that ends the reminder of the groups' cutovers.
func closeSteps(groups []api.Group) (steps []string) {
	var places []string
	commands := map[string][]string{}
	for _, g := range groups {
		place := ""
		if g.Gateway != nil {
			place = ", run on " + g.Gateway.Name
		}
		if commands[place] == nil {
			places = append(places, place)
		}
		commands[place] = append(commands[place], "weir migrate close "+shell.Word(g.Name))
	}

	for _, place := range places {
		steps = append(steps, api.Step("if the data needs no protection from Weir"+place, commands[place]...))
	}
	return steps
}

// followsFromFailback reports whether an alert, or the health in the form of an alert, only repeats
// that a failback is not finished.
func followsFromFailback(st api.Status, run api.FailbackRun, a api.Alert) bool {
	switch {
	case a.Rule == api.RuleHealth:
		return a.Failback == run.FailbackScope.Title() || (a.Text != "" && a.Text == run.Health().Reason)
	case a.Rule != api.RuleReadOnly:
		return false
	case a.Subject == "": // the health stands for all groups that are read-only
		hasOtherCause := func(g api.Group) bool {
			return g.Health.Rule == api.RuleReadOnly && (!run.Returns(g) || !isOutdated(g))
		}
		return !slices.ContainsFunc(st.Groups, hasOtherCause)
	}

	return slices.ContainsFunc(st.Groups, func(g api.Group) bool {
		atHome := g.Gateway != nil || isOutdated(g)
		return run.Returns(g) && atHome && isAbout(a, g)
	})
}

// isOutdated reports whether a gateway's group is read-only because it has left, and not because of
// a fault.
func isOutdated(g api.Group) bool { return g.ServedFor == "" && g.Health.State != api.HealthFailed }

// isAbout reports whether an alert names a group as it is called at its home. So the alerts of a
// gateway that serves the group at the standby site do not match.
func isAbout(a api.Alert, g api.Group) bool { return a.Subject == g.Title() }

// takeNotices removes the notices whose cause is explained, and returns their alerts.
func (b *banners) takeNotices(explains func(api.Alert) bool) (taken []api.Alert) {
	b.Notices = slices.DeleteFunc(b.Notices, func(n banner) bool {
		alerts := append([]api.Alert{n.Alert}, n.Related...)
		if slices.ContainsFunc(alerts, func(a api.Alert) bool { return a.Rule == n.Rule && !explains(a) }) {
			return false
		}
		taken = append(taken, alerts...)
		return true
	})
	return taken
}

// titlesShown bounds the names in a banner.
const titlesShown = 5

// groupsSubject begins a sentence with the names of groups and the matching verb.
func groupsSubject(titles []string, singular, plural string) string {
	if len(titles) == 1 {
		return "Group " + titles[0] + " " + singular
	}
	return "Groups " + api.ShortList(titles, titlesShown) + " " + plural
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
