package cli

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
)

// Confirmed asks a question at a terminal. Without a terminal it reports true, because scripts
// cannot answer.
func Confirmed(c *cobra.Command, question string) bool {
	if !AtTerminal(c) {
		return true
	}

	fmt.Fprintf(c.ErrOrStderr(), "%s [y/N] ", question)
	answers := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled, and ends with the process
		line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()

	select {
	case answer := <-answers:
		return answer == "y" || answer == "yes"
	case <-c.Context().Done():
		return false
	}
}

// AtTerminal reports whether a user can see and answer a question.
func AtTerminal(c *cobra.Command) bool {
	in, isFile := c.InOrStdin().(*os.File)
	out, isFileToo := c.ErrOrStderr().(*os.File)
	return isFile && isFileToo && isatty.IsTerminal(in.Fd()) && isatty.IsTerminal(out.Fd())
}
