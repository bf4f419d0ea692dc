package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// KeepHelp explains the flags of AddKeepFlags.
const KeepHelp = "Each --keep flag changes only its own part of the rule, and 0 removes that part. With --keep-last 0 and no other count, every\n" +
	"recovery point is kept. If the new rule deletes points or a part of the journal, the command shows them, and asks or needs --yes."

// keepCount is a flag for one count of a retention rule.
type keepCount struct {
	flag, unit string
	value      *uint32
}

func keepCounts(rule *api.Retention) []keepCount {
	return []keepCount{
		{"keep-last", "", &rule.Last},
		{"keep-minutely", "minutes", &rule.Minutely},
		{"keep-hourly", "hours", &rule.Hourly},
		{"keep-daily", "days", &rule.Daily},
		{"keep-weekly", "weeks", &rule.Weekly},
		{"keep-monthly", "months", &rule.Monthly},
		{"keep-yearly", "years", &rule.Yearly},
	}
}

// AddKeepFlags adds the flags of a retention rule, and --yes.
func AddKeepFlags(c *cobra.Command) {
	for _, count := range keepCounts(&api.Retention{}) {
		help := "keep the newest `N` recovery points"
		if count.unit != "" {
			help = "keep one recovery point for each of the last `N` " + count.unit + " that have any"
		}
		c.Flags().Uint32(count.flag, 0, help)
	}

	c.Flags().Duration("keep-journal", 0, "keep a journal for this `DURATION`, such as 24h or 7d, so that any second in it is a recovery point; at most 30d")
	c.Flags().Bool("yes", false, "do not ask before deleting recovery points or a part of the journal")
}

// HasKeepFlag reports whether the command line has one of the --keep flags.
func HasKeepFlag(c *cobra.Command) bool {
	given := func(count keepCount) bool { return c.Flags().Changed(count.flag) }
	return c.Flags().Changed("keep-journal") || slices.ContainsFunc(keepCounts(&api.Retention{}), given)
}

// KeepRule returns the present rule with the changes that the flags of AddKeepFlags ask for.
func KeepRule(c *cobra.Command, present api.Retention) (api.Retention, error) {
	flags := c.Flags() // AddKeepFlags has defined those that are read, so reading cannot fail
	rule := present
	hasCount := false
	for _, count := range keepCounts(&rule) {
		if flags.Changed(count.flag) {
			*count.value, _ = flags.GetUint32(count.flag)
			hasCount = hasCount || *count.value > 0
		}
	}

	if flags.Changed("keep-last") && !hasCount {
		rule = api.Retention{JournalSeconds: present.JournalSeconds}
	}

	if flags.Changed("keep-journal") {
		journal, _ := flags.GetDuration("keep-journal")
		if journal < 0 || journal > api.JournalMax {
			return rule, fmt.Errorf("%w: --keep-journal must lie between 0 and 30d", exit.ErrUsage)
		}
		rule.JournalSeconds = uint32((journal + time.Second - 1) / time.Second)
	}

	return rule, nil
}
