package outcome

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/calls"
)

func TestRuleWithALongerJournalIsAWarning(t *testing.T) {
	result := `{"retention":{"keep_journal_seconds":86400},"journal_kept_by_minimum":true}`
	o := describe(t, calls.SetRetention.Spec, example{result: result})
	if o.Mark != Warning || !strings.Contains(o.Text, "minimum retention") {
		t.Errorf("%+v, want a warning with the reason", o)
	}
}
