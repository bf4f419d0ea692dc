package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// Receivers, silences and configurations written for 0.1.0 know a failed disk as disk_conflict;
// those for 0.2.0 as disk_failed.
func TestFailedDiskHasBothNames(t *testing.T) {
	t.Parallel()
	const (
		failed   = "firing disk_failed, firing disk_conflict for disk_failed"
		repaired = "resolved disk_failed, resolved disk_conflict for disk_failed"
	)

	type rules = map[config.RuleName]config.AlertRule
	for name, c := range map[string]struct {
		rules   rules
		silence string
		steps   [][2]string // the disk's state, and the messages that follow
	}{
		"failure": {steps: [][2]string{{"failed", failed}, {"clean", repaired}}},
		"failure, then conflict": {steps: [][2]string{
			{"failed", failed}, {"conflict", "firing disk_conflict, resolved disk_failed"}, {"clean", "resolved disk_conflict"}}},
		"conflict, then failure":   {steps: [][2]string{{"conflict", "firing disk_conflict"}, {"failed", failed}, {"clean", repaired}}},
		"silenced by the old name": {silence: api.RuleConflict, steps: [][2]string{{"failed", ""}, {"clean", ""}}},
		"silenced by the new name": {silence: api.RuleDiskFailed, steps: [][2]string{{"failed", ""}, {"conflict", "firing disk_conflict"}}},
		"off by the old name":      {rules: rules{api.RuleConflict: {Off: true}}, steps: [][2]string{{"failed", ""}}},
		"configured by the new name": {
			rules:   rules{api.RuleDiskFailed: {}},
			silence: api.RuleConflict,
			steps:   [][2]string{{"failed", "firing disk_failed"}, {"clean", "resolved disk_failed"}},
		},
	} {
		e, now := NewEngine(mustRules(t, config.Alerts{Rules: c.rules}, 0)), start
		if c.silence != "" {
			if _, err := e.Silence(Silence{Rule: c.silence, Made: now, Until: now.Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
		}

		for _, step := range c.steps {
			var sent []string
			for range 10 {
				now = now.Add(ClearFor / 2)
				facts := &Facts{Now: now, Status: api.Status{Disks: []api.Disk{{Place: "/d", State: step[0]}}}}
				for _, m := range e.Messages("gw", now, e.Notifications(now, e.Step(now, Evaluate(facts)))) {
					sent = append(sent, strings.TrimSuffix(m.Status+" "+m.Rule+" for "+m.AliasOf, " for "))
				}
			}
			if got := strings.Join(sent, ", "); got != step[1] {
				t.Errorf("%s, disk is %s: sent %q, want %q", name, step[0], got, step[1])
			}
		}
	}
}
