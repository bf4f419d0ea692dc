package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
)

func eventsCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{
		Use:   "events",
		Short: "Follow what happens, until interrupted",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d, err := r.connect()
			if err != nil {
				return err
			}
			defer d.Close()
			var printErr error
			err = d.Events(c.Context(), func(e api.Event) {
				printErr = printEither(c, r.json, e, func(p *printer) {
					p.line("%s %s %s: %s", when(e.Time), strings.ToUpper(e.Level), e.Kind, e.Text)
				})
			}, nil)
			if c.Context().Err() != nil {
				return printErr
			}
			return err
		},
	}
	r.flags(c)
	return c
}
