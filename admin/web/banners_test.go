package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestOneBannerPerEvent(t *testing.T) {
	st := manyGroups(1)
	action := api.Step("if its site is lost", "weir failover gw1")
	st.Health = api.Health{
		State:   api.HealthDegraded,
		Rule:    api.RuleGatewaySilent,
		Reason:  "gw1 is unreachable",
		Action:  action,
		Runbook: "runbooks/site-lost.md",
	}

	st.Alerts = []api.Alert{{Rule: api.RuleLag, Level: "warning", Text: "mail is behind", Since: time.Now()},
		{
			Rule:   api.RuleGatewaySilent,
			Level:  "error",
			Text:   "gw1 was unreachable a moment ago",
			Action: action,
			Since:  time.Now(),
		}}

	body := get(t, newSite(t, &fake{status: st}), "/").Body.String()
	for text, want := range map[string]int{
		`class="health `:                       1,
		`class="health bad"`:                   1,
		"a moment ago":                         0,
		"mail is behind":                       1,
		">weir failover gw1</pre>":             1,
		`href="/manual/runbooks/site-lost.md"`: 1,
		`href="/failover"`:                     1,
	} {
		if got := strings.Count(body, text); got != want {
			t.Errorf("%q occurs %d times, want %d", text, got, want)
		}
	}
}

func TestManual(t *testing.T) {
	site := newSite(t, &fake{})
	for path, want := range map[string]int{
		"/manual/":                   http.StatusOK,
		"/manual/runbooks/README.md": http.StatusOK,
		"/manual/doc.go":             http.StatusNotFound,
		"/manual/guide":              http.StatusNotFound,
	} {
		w := get(t, site, path)
		if m := inline.FindString(w.Body.String()); w.Code != want || m != "" {
			t.Errorf("%s: status %d, want %d; inline code: %q", path, w.Code, want, m)
		}
	}
}

func TestUnrelatedProblemsAreNotFolded(t *testing.T) {
	got := bannersOf(api.Health{}, []api.Alert{{
		Rule:  api.RuleHealth,
		Group: "a",
		Since: time.Now(),
	}, {
		Rule:  api.RuleHealth,
		Group: "b",
		Since: time.Now(),
	}}).Notices
	if len(got) != 2 || got[0].ID == got[1].ID {
		t.Errorf("want two banners with different IDs: %+v", got)
	}
}

// Just after a failback, the alert about the failover still fires.
func TestPastAlertHasNoBanner(t *testing.T) {
	st := manyGroups(1)
	st.Alerts = []api.Alert{{
		Rule:     api.RuleReadOnly,
		Level:    "error",
		Group:    st.Groups[0].Name,
		Text:     "it was failed over",
		Clearing: true,
	}}

	wantPages(t, st, map[string][]string{
		"/machines":  {"No problems."},
		"/overview":  {"No problems."},
		"/groups/g0": nil,
	}, "it was failed over")
}

func TestPagesShowEveryProblemOfAMachine(t *testing.T) {
	m := api.MachineStatus{
		Name:      "web",
		GroupID:   "g0",
		State:     api.MachineProtected,
		Operation: api.OperationAdoption,
		Recovery:  api.Recovery{Problems: []api.RecoveryProblem{{Severity: api.SeverityNotice, Text: "it has suspect points"}}},
	}

	site := newSite(t, &fake{status: manyGroups(1), machines: api.MachineList{Items: []api.MachineStatus{m}}})
	for _, path := range []string{"/machines", "/machines/web"} {
		page := get(t, site, path).Body.String()
		if !strings.Contains(page, "it has suspect points") || !strings.Contains(page, "adoption") || strings.Contains(page, "No problems") {
			t.Errorf("%s hides the problem or the operation:\n%s", path, page)
		}
	}
}
