package operate

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func EventsCommand() *cobra.Command {
	r := &cli.Remote{}
	var group string
	c := &cobra.Command{
		Use:   "events",
		Short: "Follow what happens, until interrupted",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d, err := r.Connect()
			if err != nil {
				return err
			}
			defer d.Close()
			if group != "" {
				g, err := client.Do(c.Context(), d, calls.GetGroup, calls.OfGroup{Group: group})
				if err != nil {
					return err
				}
				group = g.Name
			}
			var printErr error
			err = d.Events(c.Context(), func(e api.Event) {
				if group != "" && e.Group != group {
					return
				}
				printErr = output.Print(c, r.JSON, e, func(p *output.Printer) {
					p.Line("%s %s %s: %s", output.Time(e.Time), strings.ToUpper(e.Level), e.Kind, e.Text)
				})
			}, nil)
			if c.Context().Err() != nil {
				return printErr
			}
			return err
		},
	}
	r.AddFlags(c)
	c.Flags().StringVar(&group, "group", "", "only what concerns this `GROUP`")
	return c
}
