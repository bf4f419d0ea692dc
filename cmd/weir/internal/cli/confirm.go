package cli

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
)

// Confirmed asks a question at a terminal. Without a terminal it reports true, because scripts cannot answer.
func Confirmed(c *cobra.Command, question string) bool {
	in, isFile := c.InOrStdin().(*os.File)
	out, isFileToo := c.ErrOrStderr().(*os.File)
	if !isFile || !isFileToo || !isatty.IsTerminal(in.Fd()) || !isatty.IsTerminal(out.Fd()) {
		return true
	}
	fmt.Fprintf(out, "%s [y/N] ", question)
	answers := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled, and ends with the process
		line, _ := bufio.NewReader(in).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		return answer == "y" || answer == "yes"
	case <-c.Context().Done():
		return false
	}
}
