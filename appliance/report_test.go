package appliance

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness/mailbox"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:extra
func TestReportsOfAWeek(t *testing.T) {
	box, c, began := mailbox.Start(t), testConfig(t), time.Now().Add(time.Hour)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()
	to := box.Receiver()
	for _, to.Report = range []string{"", api.ReportDaily, api.ReportWeekly} {
		ending(t, nil)(s.alerting.AddAlertReceiver(t.Context(), to))
	}
	for day := range 8 {
		s.alerting.Evaluate(began.AddDate(0, 0, day))
		testenv.Until(t, "the mails are sent", func() bool { return len(s.alerting.Sender.Waiting()) == 0 })
		if day == 3 {
			stop(t, s)
			s = start(t, api.RoleAll, c)
		} else {
			s.alerting.Evaluate(began.AddDate(0, 0, day))
		}
	}
	reports := 0
	for _, m := range box.Mails() {
		if strings.Contains(m.Subject, "Report: ") && strings.Contains(m.Body, c.Data) {
			reports++
		}
	}
	if reports != 7+1 {
		t.Errorf("want seven daily reports and a weekly one: %q", box.Mails())
	}
}
