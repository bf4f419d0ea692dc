package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var (
	// manualCommand matches a command in inline code, or on a line of a code block.
	manualCommand = regexp.MustCompile("`(weir [^`]+)`|(?m)^ {4,}\\S*\\$ (weir .+)")
	// commandEnd matches the rest of a line from the first shell operator, optional part or
	// omission.
	commandEnd = regexp.MustCompile(`(?s)\s+([#<>|&\[…\\]|2>|"?\$\().*`)
)

// TestCommandsInTheManual checks that the manual names no unknown command or flag, and gives no
// command too many arguments. A page may leave out arguments.
func TestCommandsInTheManual(t *testing.T) {
	manual, checked := os.DirFS("../../docs"), map[string]bool{}
	err := fs.WalkDir(manual, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".md") || strings.HasPrefix(path, "dev/formats/") { // formats quote labels that begin with weir
			return err
		}

		page, err := fs.ReadFile(manual, path)
		for _, m := range manualCommand.FindAllStringSubmatch(string(page), -1) {
			if line := commandEnd.ReplaceAllString(m[1]+m[2], ""); !checked[line] {
				checked[line] = true
				if err := parsePartial(line); err != nil {
					t.Errorf("%s: %s: %v", path, line, err)
				}
			}
		}

		return err
	})
	if err != nil || len(checked) == 0 {
		t.Fatalf("%d commands were checked: %v", len(checked), err)
	}
}

// parsePartial checks a command line whose last arguments may be missing, and whose values may be
// placeholders.
func parsePartial(line string) error {
	c, rest, err := newRoot(io.Discard, io.Discard).Find(shellWord.FindAllString(line, -1)[1:])
	if err != nil {
		return err
	}

	c.InitDefaultHelpFlag()

	// The last word is the value of a flag that lacks one, and otherwise ends the flags.
	if err := c.Flags().ParseAll(append(rest, "--"), func(*pflag.Flag, string) error { return nil }); err != nil {
		return err
	}

	args := c.Flags().Args()
	if c.HasSubCommands() && len(args) > 0 {
		return errors.New("no such command")
	}

	c.Flags().VisitAll(func(f *pflag.Flag) { f.Annotations = nil }) // no flag is required
	for missing := range 4 {
		if c.ValidateArgs(append(args, slices.Repeat([]string{"x"}, missing)...)) == nil {
			return nil
		}
	}

	return c.ValidateArgs(args)
}
