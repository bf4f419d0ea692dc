package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/appliance/config"
)

// durationFlag is a flag for a duration that also takes what the configuration file does, such as 7d.
type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(s string) error {
	if f.Value.Set(s) == nil {
		return nil
	}
	d, err := config.ParseDuration(s)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}

// sameDurations makes a durationFlag of each flag for a duration, for every command below c.
func sameDurations(c *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // which the help leaves out for a type that pflag does not know
		}
	}
	c.Flags().VisitAll(wrap)
	c.PersistentFlags().VisitAll(wrap)
	for _, sub := range c.Commands() {
		sameDurations(sub)
	}
}
