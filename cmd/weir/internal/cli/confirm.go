package cli

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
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

// HasYes reports whether the command line has --yes.
func HasYes(c *cobra.Command) bool {
	yes, _ := c.Flags().GetBool("yes")
	return yes
}

// ConfirmDeletion shows what a command would delete, and returns an error unless the user agrees.
// Without a terminal, only --yes agrees.
func ConfirmDeletion(c *cobra.Command, question string, show func(*output.Printer)) error {
	if HasYes(c) {
		return nil
	}

	var preview strings.Builder
	if err := output.Text(&preview, show); err != nil {
		return err
	}

	const advice = "to confirm the deletion, add --yes"
	refusal := fmt.Errorf("%w: nothing was changed", exit.ErrUsage)
	if asJSON, _ := c.Flags().GetBool("json"); asJSON { // the standard error then has only the problem
		return api.Advise(fmt.Errorf("%w:\n%s", refusal, strings.TrimSpace(preview.String())), advice)
	}

	fmt.Fprint(c.ErrOrStderr(), preview.String())
	if !AtTerminal(c) {
		return api.Advise(refusal, advice)
	}
	if !Confirmed(c, question) {
		return refusal
	}
	return nil
}

// Ask is ConfirmDeletion for a question that the console asks too. A nil question needs no answer.
func Ask(c *cobra.Command, q *question.Question) error {
	if q == nil {
		return nil
	}
	return ConfirmDeletion(c, q.Text, func(p *output.Printer) {
		for _, effect := range q.Effects {
			p.Line("%s", effect)
		}
	})
}

// ReadFromTerminal lets a command ask questions after it has consumed its standard input. It does
// nothing without a controlling terminal. The caller must call done.
func ReadFromTerminal(c *cobra.Command) (done func()) {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return func() {}
	}
	c.SetIn(terminal)
	return func() { _ = terminal.Close() }
}

// AtTerminal reports whether a user can see and answer a question.
func AtTerminal(c *cobra.Command) bool {
	in, isFile := c.InOrStdin().(*os.File)
	out, isFileToo := c.ErrOrStderr().(*os.File)
	return isFile && isFileToo && isatty.IsTerminal(in.Fd()) && isatty.IsTerminal(out.Fd())
}
