package guide

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/target/shell"
)

// Advice makes a test run every weir command that the product prints as advice. It must be used
// only from its test's goroutine.
type Advice struct {
	t          testing.TB
	shells     map[string]Shell
	places     map[string]string // the computer for each name or description
	steps      []*step
	hidden     []string // sentences that contain a command
	exceptions []exception
	templates  []string // commands that may have placeholders
	typed      []string // the lines that the user types into the next command
}

// exception permits a test to leave out the steps whose commands match a pattern.
type exception struct {
	pattern, reason string
	runsOnce        bool // the test must follow at least one of those steps
	transient       bool // a run may see none of them
}

// NewAdvice returns an Advice that reports its faults when the test ends.
func NewAdvice(t testing.TB) *Advice {
	a := &Advice{t: t, shells: map[string]Shell{}, places: map[string]string{}}
	t.Cleanup(func() {
		if t.Failed() || t.Skipped() {
			return
		}
		for _, fault := range a.faults() {
			t.Error(fault)
		}
	})
	return a
}

// Computer adds a computer, which advice may also call by the descriptions. The test must run all
// of its commands there in the returned shell, which records them and their advice.
func (a *Advice) Computer(name string, run Shell, descriptions ...string) Shell {
	for _, place := range append(descriptions, name) {
		a.places[place] = name
	}

	a.shells[name] = func(command string) (string, int, error) {
		out, code, err := a.typeInto(run, command)
		for _, s := range a.steps {
			if err == nil && a.places[s.place()] == name && s.isCarriedOutBy(command) {
				s.followed = true
			}
		}

		a.Read(name, out)
		return out, code, err
	}
	return a.shells[name]
}

// Read records the steps in a text that a computer has shown.
func (a *Advice) Read(computer, text string) {
	steps, hidden := stepsIn(computer, text)
	a.steps = append(a.steps, steps...)
	a.hidden = append(a.hidden, hidden...)
}

// Type runs the next command at a terminal, and answers its questions with the lines.
func (a *Advice) Type(lines ...string) { a.typed = lines }

var terminalControl = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

func (a *Advice) typeInto(run Shell, command string) (string, int, error) {
	if a.typed == nil {
		return run(command)
	}

	script := fmt.Sprintf(`printf '%%s\n' %s | script -qec %s /dev/null`, shell.Join(a.typed...), shell.Word(command))
	a.typed = nil

	out, code, err := run(script)
	out = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(out)
	return terminalControl.ReplaceAllString(out, ""), code, err
}

// Follow runs the newest open step that has the words in its sentence or its command. The step
// runs unchanged on the computer that it names, and must succeed. Follow returns its output.
func (a *Advice) Follow(words string) string {
	a.t.Helper()
	for _, s := range slices.Backward(a.steps) {
		if s.followed || !strings.Contains(s.sentence+"\n"+s.command, words) {
			continue
		}

		computer, known := a.places[s.place()]
		if !known {
			a.t.Fatalf("%v, is for the unknown computer %q", s, s.place())
		}

		out, _, err := a.shells[computer](s.command)
		a.t.Logf("%s$ %s\n%s", computer, s.command, out)
		if err != nil {
			a.t.Fatalf("%v, fails on %s: %v", s, computer, err)
		}
		return out
	}

	a.t.Fatalf("no open step has %q; other faults:\n%s", words, strings.Join(a.faults(), "\n"))
	return ""
}

// Alternative lets the test leave out steps whose commands match a pattern, if it follows at
// least one of them. In the pattern, "*" stands for any text.
func (a *Advice) Alternative(pattern, reason string) {
	a.exceptions = append(a.exceptions, exception{pattern: pattern, reason: reason, runsOnce: true})
}

// Omit lets the test leave out all steps whose commands match a pattern. The reason says why the
// test can never run them.
func (a *Advice) Omit(pattern, reason string) {
	a.exceptions = append(a.exceptions, exception{pattern: pattern, reason: reason})
}

// Transient is like Omit for steps that are shown only for a moment, so that a run may miss them.
func (a *Advice) Transient(pattern, reason string) {
	a.exceptions = append(a.exceptions, exception{pattern: pattern, reason: reason, transient: true})
}

// Template permits the placeholders of a command, because only the user knows their values.
func (a *Advice) Template(command string) { a.templates = append(a.templates, command) }

// faults returns the breaches of the rules in the package's documentation.
func (a *Advice) faults() (faults []string) {
	for _, sentence := range a.hidden {
		faults = append(faults, fmt.Sprintf("a command is not on a line of its own: %q", sentence))
	}

	for _, s := range a.steps {
		if fault := a.faultOf(s); fault != "" {
			faults = append(faults, fmt.Sprintf("%v, %s", s, fault))
		}
	}

	for _, e := range a.exceptions {
		isFollowed := func(s *step) bool { return e.covers(s) && s.followed }
		switch {
		case !e.transient && !slices.ContainsFunc(a.steps, e.covers):
			faults = append(faults, fmt.Sprintf("nothing prints the exception %q (%s)", e.pattern, e.reason))
		case e.runsOnce && !slices.ContainsFunc(a.steps, isFollowed):
			faults = append(faults, fmt.Sprintf("the alternative %q (%s) was never run", e.pattern, e.reason))
		}
	}

	return slices.Compact(faults)
}

func (a *Advice) faultOf(s *step) string {
	isExcepted := slices.ContainsFunc(a.exceptions, func(e exception) bool { return e.covers(s) })
	switch {
	case strings.Contains(s.command, " --data"):
		return "has --data"
	case a.places[s.place()] == "":
		return fmt.Sprintf("is for the unknown computer %q", s.place())
	case placeholder.MatchString(s.command) && !slices.Contains(a.templates, s.command):
		return "has a placeholder"
	case !s.followed && !isExcepted:
		return "was not run on " + s.place()
	}
	return ""
}

func (e exception) covers(s *step) bool {
	expression := strings.ReplaceAll(regexp.QuoteMeta(e.pattern), `\*`, ".*")
	return regexp.MustCompile("^" + expression + "$").MatchString(s.command)
}
