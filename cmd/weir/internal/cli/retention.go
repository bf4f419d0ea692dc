package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// AddKeepFlags adds the flags of a retention rule.
func AddKeepFlags(c *cobra.Command, k *api.Retention) {
	f := c.Flags()
	f.Uint32Var(&k.Last, "keep-last", 0, "keep the newest `N` recovery points")
	f.Uint32Var(&k.Minutely, "keep-minutely", 0, "keep one recovery point for each of the last `N` minutes that have any")
	f.Uint32Var(&k.Hourly, "keep-hourly", 0, "keep one recovery point for each of the last `N` hours that have any")
	f.Uint32Var(&k.Daily, "keep-daily", 0, "keep one recovery point for each of the last `N` days that have any")
	f.Uint32Var(&k.Weekly, "keep-weekly", 0, "keep one recovery point for each of the last `N` weeks that have any")
	f.Uint32Var(&k.Monthly, "keep-monthly", 0, "keep one recovery point for each of the last `N` months that have any")
	f.Uint32Var(&k.Yearly, "keep-yearly", 0, "keep one recovery point for each of the last `N` years that have any")
	f.Duration("keep-journal", 0, "keep a journal for this `DURATION`, such as 24h or 7d, so that any second in it is a recovery point; at most 30d")
}

// HasKeepFlag reports whether the command line has one of the flags of AddKeepFlags.
func HasKeepFlag(c *cobra.Command) bool { return hasCountFlag(c) || c.Flags().Changed("keep-journal") }

// KeepRule returns the rule that the flags of AddKeepFlags ask for. counts is the value that
// AddKeepFlags was given. If --keep-journal is the only one of them, the counts of the present rule
// stay.
func KeepRule(c *cobra.Command, counts api.Retention, present func() (api.Retention, error)) (rule api.Retention, err error) {
	journal, _ := c.Flags().GetDuration("keep-journal") // AddKeepFlags has defined it
	if journal < 0 || journal > api.JournalMax {
		return rule, fmt.Errorf("%w: --keep-journal must lie between 0 and 30d", exit.ErrUsage)
	}

	rule = counts
	if !hasCountFlag(c) {
		if rule, err = present(); err != nil {
			return rule, err
		}
	}

	rule.JournalSeconds = uint32((journal + time.Second - 1) / time.Second)
	return rule, nil
}

func hasCountFlag(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"last", "minutely", "hourly", "daily", "weekly", "monthly", "yearly"},
		func(unit string) bool { return c.Flags().Changed("keep-" + unit) })
}
