package main

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// fromCall completes a command that makes one call, by the call's declaration: its path parameters are the arguments, a long call shows
// its progress, and one that reads has --watch. c.Use is only the name. in may be nil, or what the command's flags fill in;
// show is nil for a call without an answer.
func fromCall[In, Out any](r *remote, call calls.Call[In, Out], in *In, show func(*printer, Out), c *cobra.Command) *cobra.Command {
	params := call.PathParams()
	ofGroup := slices.Equal(params, []string{"group"})
	if c.Args = cobra.ExactArgs(len(params)); ofGroup {
		c.Use, c.Args = c.Use+" [GROUP]", cobra.MaximumNArgs(1)
	} else if len(params) > 0 {
		c.Use += " " + strings.ToUpper(strings.Join(params, " "))
	}
	c.Short = cmp.Or(c.Short, call.Summary)
	c.RunE = calling(r, func(c *cobra.Command, d *client.Client, args []string) (out Out, err error) {
		if ofGroup {
			group, err := chosenGroup(c, d, args)
			if err != nil {
				return out, err
			}
			args = []string{group}
		}
		b := newBar(c.ErrOrStderr(), r.json)
		defer b.close()
		return client.Follow(c.Context(), d, call, call.At(*cmp.Or(in, new(In)), args), b.report)
	}, show)
	if call.Method == http.MethodGet {
		watched(c)
	}
	return c
}
