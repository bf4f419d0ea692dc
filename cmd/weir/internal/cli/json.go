package cli

import (
	"io"
	"slices"

	"github.com/spf13/cobra"
)

// WantsJSON reports whether c was given --json.
func WantsJSON(c *cobra.Command) bool {
	f := c.Flag("json")
	return f != nil && f.Value.String() == "true"
}

// addEmptyResult makes a command that has no result print an empty object with --json, so that a
// script can parse the output of every command that succeeds.
func addEmptyResult(c *cobra.Command) {
	run := c.RunE
	if run == nil || c.Flag("json") == nil {
		return
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if !WantsJSON(c) || writesFileToStdout(c, args) {
			return run(c, args)
		}
		out := &usedWriter{Writer: c.OutOrStdout()}
		c.SetOut(out)
		defer c.SetOut(out.Writer)
		if err := run(c, args); err != nil || out.used || c.Context().Err() != nil { // an interrupted stream may be empty
			return err
		}
		_, err := io.WriteString(out, "{}\n")
		return err
	}
}

// writesFileToStdout reports whether the command line has "-" in place of a file.
func writesFileToStdout(c *cobra.Command, args []string) bool {
	out := c.Flag("out")
	return slices.Contains(args, "-") || out != nil && out.Value.String() == "-"
}

// usedWriter records whether anything was written.
type usedWriter struct {
	io.Writer
	used bool
}

func (w *usedWriter) Write(p []byte) (int, error) {
	w.used = w.used || len(p) > 0
	return w.Writer.Write(p)
}
