package cli

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// FromCall completes a command that makes one call, by the call's declaration: its path parameters are the arguments, a long call shows
// its progress, and one that reads has --watch. c.Use is only the name. in may be nil, or what the command's flags fill in;
// show is nil for a call without an answer.
func FromCall[In, Out any](r *Remote, call calls.Call[In, Out], in *In, show func(*output.Printer, Out), c *cobra.Command) *cobra.Command {
	params := call.PathParams()
	ofGroup := slices.Equal(params, []string{"group"})
	if c.Args = cobra.ExactArgs(len(params)); ofGroup {
		c.Use, c.Args = c.Use+" [GROUP]", cobra.MaximumNArgs(1)
	} else if len(params) > 0 {
		c.Use += " " + strings.ToUpper(strings.Join(params, " "))
	}
	c.Short = cmp.Or(c.Short, call.Summary)
	c.RunE = Call(r, func(c *cobra.Command, d *client.Client, args []string) (out Out, err error) {
		if ofGroup {
			group, err := lookup.Group(c, d, args)
			if err != nil {
				return out, err
			}
			args = []string{group}
		}
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		return client.Follow(c.Context(), d, call, call.At(*cmp.Or(in, new(In)), args), b.Report)
	}, show)
	if call.Method == http.MethodGet {
		AddWatch(c)
	}
	return c
}
