package appliance

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// The mail server is down, so that the reports of a week collect in the queues.
func TestReportsOfAWeek(t *testing.T) {
	c, server, began := testConfig(t), testenv.Address(t), time.Now().Add(time.Hour)
	for _, every := range config.ReportIntervals {
		c.Alerts.SMTP = append(c.Alerts.SMTP, config.SMTP{
			Server: server,
			TLS:    config.Off,
			From:   "weir@example.com",
			To:     []string{"owner@example.com"},
			Report: every,
		})
	}

	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	for day := range 8 {
		if s.alerting.Evaluate(began.AddDate(0, 0, day)); day == 3 {
			stop(t, s)
			s = start(t, api.RoleAll, c)
		}
		s.alerting.Evaluate(began.AddDate(0, 0, day))
	}

	reports := map[string]int{}
	for _, q := range s.alerting.Sender.Waiting() {
		for _, m := range q.Messages {
			if strings.HasPrefix(m.Subject, "Report: ") {
				reports[strings.TrimPrefix(q.Receiver, "mail server "+server+" ")]++
			}
		}
	}

	if len(reports) != 2 || reports["(daily report)"] != 7 || reports["(weekly report)"] != 1 {
		t.Errorf("reports: %v", reports)
	}
}
