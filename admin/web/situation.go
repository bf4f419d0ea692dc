package web

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// situation is the first banner: the state of the site in one sentence, with the button for the
// next step.
type situation struct {
	api.Situation
	Mark         string
	Consequences []banner // the problems that the sentence accounts for
}

var situationMarks = map[string]string{"info": "busy", "warning": "warn", "error": "bad"}

// situationOf returns nil if the daemon states no situation, or if its first step need not be to
// protect a VM.
func situationOf(st api.Status) *situation {
	if st.Situation == nil || st.Situation.Stage == api.SiteEmpty && (st.Role != api.RoleProvider || len(st.Groups) == 0) {
		return nil
	}
	s := &situation{Situation: *st.Situation, Mark: situationMarks[st.Situation.Level]}
	if s.Stage == api.SiteProtected && s.Mark == "busy" {
		s.Mark = "ok"
	}
	return s
}

func (s *situation) isIncident() bool {
	return slices.Contains([]api.SiteStage{api.SiteHostLost, api.SiteFailingOver, api.SiteNotStarted, api.SiteFailedOver, api.SiteHostBack,
		api.SiteFailingBack, api.SiteFailbackStalled}, s.Stage)
}

// banners puts the situation above the problems that it does not account for.
func (s *situation) banners(st api.Status) banners {
	var explained, others []api.Alert
	for _, a := range st.Alerts {
		if slices.Contains(s.Explains, a.Rule+" "+a.Subject) {
			explained = append(explained, a)
		} else {
			others = append(others, a)
		}
	}

	// The health repeats an incident. If it has another cause, that cause's alert gets a banner.
	shown, folded := st.Health, api.Health{}
	if s.isIncident() {
		shown, folded = folded, shown
	}

	for _, b := range bannersOf(folded, explained).Notices {
		b.ID, b.OffersFailover = "explained-"+b.ID, false
		s.Consequences = append(s.Consequences, b)
	}

	out := bannersOf(shown, others)
	if s.Stage == api.SiteAtRisk && len(out.Notices) > 0 { // the banners below have the cause and the advice
		if s.Advice = ""; s.Link == "/events" {
			s.Label = ""
		}
	}

	out.Situation = s
	return out
}

// nextStep returns the situation for a page on which a step ends. It has no button that leads to
// the same page.
func (v *visit) nextStep() *situation {
	s := situationOf(v.status)
	if s != nil && s.Link == v.ownAddress() {
		s.Label = ""
	}
	return s
}
