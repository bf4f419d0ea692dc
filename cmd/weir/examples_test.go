package main

import (
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	// afterArguments matches a comment or a redirection at the end of an example.
	afterArguments = regexp.MustCompile(` +([#<>]|<<<) .*`)
	shellWord      = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
)

// TestExamples checks that the help of every command has an example, and that weir accepts its
// flags and arguments.
func TestExamples(t *testing.T) {
	lines := map[string]bool{}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Name() == "completion" || c.Name() == "help" { // cobra's own
			return
		}

		var help strings.Builder
		c.SetOut(&help)
		_ = c.Help()

		if c.Example == "" || !strings.Contains(help.String(), c.Example) {
			t.Errorf("%s has no example", c.CommandPath())
		}

		for line := range strings.Lines(c.Example) {
			lines[strings.TrimSpace(line)] = true
		}

		for _, sub := range c.Commands() {
			walk(sub)
		}
	}

	walk(newRoot(io.Discard, io.Discard))
	for line := range strings.SplitSeq(machineExamples, "\n") {
		lines[line] = true
	}

	for line := range lines {
		if err := parseExample(line); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// parseExample checks a command line without running it.
func parseExample(line string) error {
	words := shellWord.FindAllString(afterArguments.ReplaceAllString(line, ""), -1)
	if len(words) == 0 || words[0] != "weir" {
		return nil // a comment, or another program
	}

	for i, w := range words {
		words[i] = strings.Trim(w, `"'`)
	}

	c, rest, err := newRoot(io.Discard, io.Discard).Find(words[1:])
	if err == nil {
		err = c.ParseFlags(rest)
	}
	if err != nil {
		return err
	}
	if c.HasSubCommands() && c.Flags().NArg() > 0 {
		return errors.New("no such command")
	}
	return c.ValidateArgs(c.Flags().Args())
}
