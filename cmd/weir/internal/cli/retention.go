package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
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
}

// HasKeepFlag reports whether the command line has one of the flags of AddKeepFlags.
func HasKeepFlag(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"last", "minutely", "hourly", "daily", "weekly", "monthly", "yearly"},
		func(unit string) bool { return c.Flags().Changed("keep-" + unit) })
}
