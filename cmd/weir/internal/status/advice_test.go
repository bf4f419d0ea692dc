package status

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func piped(s api.Status) string {
	var b bytes.Buffer
	_ = output.Text(&b, func(p *output.Printer) { showStatus(p, s) })
	return b.String()
}

// expectCounts checks how often some parts occur in a text.
func expectCounts(t *testing.T, text string, counts map[string]int) {
	t.Helper()
	for part, want := range counts {
		if got := strings.Count(text, part); got != want {
			t.Errorf("%q occurs %d times, want %d:\n%s", part, got, want, text)
		}
	}
}

// threeGroups returns a status whose groups a, b and c have the same kind of recovery.
func threeGroups(recovery func(name string) api.Recovery) (s api.Status) {
	for _, name := range []string{"a", "b", "c"} {
		s.Groups = append(s.Groups, api.Group{ID: name, Name: name, Volumes: []string{name}, Replication: "on", Recovery: recovery(name)})
	}
	return s
}

func TestServedGroupsHaveOneStep(t *testing.T) {
	start := api.Step("to bring them home, run on p1", "weir failback gw1")
	s := threeGroups(func(string) api.Recovery {
		return api.Recovery{Problems: []api.RecoveryProblem{{Severity: api.SeverityNotice, Action: start}}}
	})
	s.Role = api.RoleProvider
	s.Groups = append(s.Groups, api.Group{ID: "d", Name: api.DefaultGroup})
	expectCounts(t, piped(s), map[string]int{"weir failback gw1": 1, "main": 0})

	run := api.FailbackRun{
		FailbackScope: api.FailbackScope{Machine: "gw1"},
		Action:        api.Step("to authorize the failback, run on gw1", "weir failback gw1"),
		Machines:      []api.FailbackMachine{{GroupID: "a"}, {GroupID: "b"}, {GroupID: "c"}},
	}
	s.Failbacks = []api.FailbackRun{run}

	for _, health := range []api.Health{{State: api.HealthOK}, {State: api.HealthDegraded, Action: run.Action}} {
		s.Health = health
		for _, text := range []string{piped(s), onScreen(s, 80, 24)} {
			expectCounts(t, text, map[string]int{"do: ": 1, "run on gw1": 1, "weir failback gw1": 1, "next: ": 0})
		}
	}
}

func TestEveryCutoverHasItsCommand(t *testing.T) {
	s := threeGroups(func(name string) api.Recovery {
		return api.Recovery{
			Rule:     api.RuleUnprotected,
			Action:   api.Elsewhere{From: "gw1/" + name, Node: "p1"}.Action(),
			Problems: []api.RecoveryProblem{{Severity: api.SeverityWarning}},
		}
	})
	for i := range s.Groups {
		s.Groups[i].Moved = true
		s.Groups[i].Elsewhere = &api.Elsewhere{}
	}

	for _, text := range []string{piped(s), onScreen(s, 80, 24)} {
		expectCounts(t, text, map[string]int{"run on p1": 1, "cutover gw1/a": 1, "cutover gw1/b": 1, "cutover gw1/c": 1})
	}
}
