package guide

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// Reader runs the commands of one page at a time. Methods that consume a command take some words of
// that command, so that a test reads like its page and fails if the two diverge. A Reader must be
// used only from its test's goroutine.
type Reader struct {
	Dir string // working directory of the commands

	t        *testing.T
	ctx      context.Context
	page     string
	bin      string // directory with a link named "weir" to the binary
	left     []command
	taken    command           // the last command returned by Take
	machines map[string]string // data directory for each prompt
	shells   map[string]Shell  // for each prompt of another computer
	replaced []string          // old and new strings for Replace, newest pair first
}

// Follow returns a Reader for a page in docs/guide, which runs binary as "weir". If sections are
// given, only the commands under those headings are used. The test fails if it does not run all of
// them.
func Follow(t *testing.T, ctx context.Context, binary, page string, sections ...string) *Reader {
	t.Helper()
	r := newReader(t, ctx, binary)
	r.Open(page, sections...)

	t.Cleanup(func() {
		if len(r.left) > 0 && !t.Failed() && !t.Skipped() {
			t.Errorf("%s:%d: not run: %s", page, r.left[0].line, r.left[0].text)
		}
	})
	return r
}

func newReader(t *testing.T, ctx context.Context, binary string) *Reader {
	t.Helper()
	r := &Reader{
		Dir:      t.TempDir(),
		t:        t,
		ctx:      ctx,
		bin:      t.TempDir(),
		machines: map[string]string{},
		shells:   map[string]Shell{},
	}

	if err := os.Symlink(binary, filepath.Join(r.bin, "weir")); err != nil {
		t.Fatal(err)
	}
	return r
}

// DaemonShell returns a shell in a new directory. It runs binary as "weir", for the daemon whose
// data directory is data.
func DaemonShell(t *testing.T, ctx context.Context, binary, data string) Shell {
	t.Helper()
	r := newReader(t, ctx, binary)
	return func(text string) (string, int, error) { return r.bash(nil, data, text) }
}

// Open continues with another page, on the same machines and with the same replacements. The test
// must have run all commands of the previous page.
func (r *Reader) Open(page string, sections ...string) {
	r.t.Helper()
	if len(r.left) > 0 {
		r.t.Fatalf("%s:%d: not run: %s", r.page, r.left[0].line, r.left[0].text)
	}

	root, err := harness.Root()
	if err != nil {
		r.t.Fatal(err)
	}

	text, err := os.ReadFile(filepath.Join(root, "docs", "guide", page))
	if err != nil {
		r.t.Fatal(err)
	}

	r.page = page
	r.left = commands(string(text), sections...)
}

// On directs commands with the prompt machine to the daemon whose data directory is data.
func (r *Reader) On(machine, data string) { r.machines[machine] = data }

// Through runs the commands with the prompt machine on another computer. The words of enter run a
// program there, with its own environment.
func (r *Reader) Through(machine string, enter []string) {
	r.In(machine, func(text string) (string, int, error) { return r.bash(enter, r.Dir, text) })
}

// Shell runs a command, and returns its stdout and stderr, its exit code, and the error that
// describes a code other than 0.
type Shell func(text string) (out string, code int, err error)

// In runs the commands with the prompt machine in a shell of another computer.
func (r *Reader) In(machine string, shell Shell) { r.shells[machine] = shell }

// Replace substitutes the test's value here for the path, address or name onPage, in commands and
// in their expected output. Later calls take precedence.
func (r *Reader) Replace(onPage, here string) {
	r.replaced = append([]string{onPage, here}, r.replaced...)
}

// Run runs the next command, which must succeed, and returns its output.
func (r *Reader) Run(words string) string {
	r.t.Helper()
	return r.Fails(words, 0)
}

// Fails is like Run for a command that must exit with the given code.
func (r *Reader) Fails(words string, code int) string {
	r.t.Helper()
	out, err := r.try(r.next(words), code)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

// Await repeats the next command until it ends with the exit code and prints what the page shows.
func (r *Reader) Await(words string, code int) string {
	r.t.Helper()
	c := r.next(words)
	out, err := r.try(c, code)
	for err != nil {
		before := err // the timeout interrupts the last attempt, so report the previous error
		time.Sleep(250 * time.Millisecond)
		if out, err = r.try(c, code); err != nil && r.ctx.Err() != nil {
			r.t.Fatal(before)
		}
	}
	return out
}

// Aside is like Fails for a command that the page describes but does not show. line is the command
// with its prompt, and shown is its expected output.
func (r *Reader) Aside(line string, code int, shown ...string) string {
	r.t.Helper()
	r.insert(line, shown)
	return r.Fails("", code)
}

// AwaitAside is like Aside, but repeats the command as Await does.
func (r *Reader) AwaitAside(line string, code int, shown ...string) string {
	r.t.Helper()
	r.insert(line, shown)
	return r.Await("", code)
}

// insert makes a command the next one.
func (r *Reader) insert(line string, shown []string) {
	machine, text, _ := strings.Cut(line, "$ ")
	r.left = slices.Insert(r.left, 0, command{machine: machine, text: text, shown: strings.Join(shown, "\n") + "\n"})
}

// Take consumes the next command and returns its words without any comment. Use it for a command
// that the test must start itself, such as a daemon.
func (r *Reader) Take(words string) []string {
	r.t.Helper()
	r.taken = r.next(words)
	text, _, _ := strings.Cut(r.taken.text, " #")
	return strings.Fields(strings.ReplaceAll(text, "\\\n", " "))
}

// Logged waits until the file log contains the lines that the page shows for the last command
// returned by Take. The file may contain other lines too.
func (r *Reader) Logged(log string) {
	r.t.Helper()
	shown := "…\n" + strings.ReplaceAll(r.taken.shown, "\n", "\n…\n")
	for {
		out, err := os.ReadFile(log)
		switch {
		case err != nil:
			r.t.Fatal(err)
		case matches(shown, string(out)):
			return
		case r.ctx.Err() != nil:
			r.t.Fatalf("%s:%d: %s\nprints:\n%s\nthe page shows:\n%s", r.page, r.taken.line, r.taken.text, out, r.taken.shown)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (r *Reader) next(words string) command {
	r.t.Helper()
	if len(r.left) == 0 {
		r.t.Fatalf("%s has no further command, want one with %q", r.page, words)
	}

	c := r.left[0]
	if !strings.Contains(c.text, words) {
		r.t.Fatalf("%s:%d: the next command is %q, want one with %q", r.page, c.line, c.text, words)
	}

	r.left = r.left[1:]
	here := strings.NewReplacer(r.replaced...)
	c.text, c.shown = here.Replace(c.text), here.Replace(c.shown)
	return c
}

func (r *Reader) shell(machine string) Shell {
	if shell, remote := r.shells[machine]; remote {
		return shell
	}
	data, known := r.machines[machine]
	if !known {
		data = r.Dir // no daemon runs here; the default address could reach a real one
	}
	return func(text string) (string, int, error) { return r.bash(nil, data, text) }
}

func (r *Reader) bash(enter []string, data, text string) (string, int, error) {
	words := slices.Concat(enter, []string{"bash", "-o", "pipefail", "-c", text})
	cmd := exec.CommandContext(r.ctx, words[0], words[1:]...)
	cmd.Dir, cmd.WaitDelay = r.Dir, time.Second
	cmd.Env = append(os.Environ(), "PATH="+r.bin+":"+os.Getenv("PATH"), "WEIR_DATA="+data, "WEIR_ADMIN=", "WEIR_CONTEXT=")
	out, err := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode(), err
}

func (r *Reader) try(c command, code int) (string, error) {
	out, got, err := r.shell(c.machine)(c.text)
	switch {
	case got != code:
		return "", fmt.Errorf("%s:%d: %s\nended with %v, want exit code %d:\n%s", r.page, c.line, c.text, err, code, out)
	case !matches(c.shown, out):
		return "", fmt.Errorf("%s:%d: %s\nprints:\n%s\nthe page shows:\n%s", r.page, c.line, c.text, out, c.shown)
	}
	r.t.Logf("%s$ %s\n%s", c.machine, c.text, out)
	return out, nil
}
