package cli

import (
	"os"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
)

// AtTerminal reports whether a user can see and answer a question.
func AtTerminal(c *cobra.Command) bool {
	in, isFile := c.InOrStdin().(*os.File)
	out, isFileToo := c.ErrOrStderr().(*os.File)
	return isFile && isFileToo && isatty.IsTerminal(in.Fd()) && isatty.IsTerminal(out.Fd())
}
