package guide

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// step is a weir command that a command or a page has printed as advice.
type step struct {
	printedOn string
	sentence  string // the line that introduces the command
	command   string
	followed  bool
}

var (
	namedComputer = regexp.MustCompile(`(?i)\brun (?:this |this line )?on (?:gateway |node )?` +
		`(.+?)(?: before |[,;:]|\.(?: |$)|$)`)
	commandInSentence = regexp.MustCompile(`(?i)(?:\b(?:run|with|use|see|try)|:) +weir [a-z]`)
	statusHeading     = regexp.MustCompile(`^weir \S+ \(\w+\): `)
	placeholder       = regexp.MustCompile(`(^|[ =@/:])[A-Z][A-Z_]+($|[ =@/:])|/path/to/`)
)

// stepsIn returns the steps in a computer's output, and the sentences that hide a command. The
// body of a shell function belongs to a script for a host, and has no steps.
func stepsIn(computer, output string) (steps []*step, hidden []string) {
	var sentence string
	var inFunction bool
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		switch {
		case inFunction:
			inFunction = line != "}"
		case strings.HasSuffix(line, "() {"):
			inFunction = true
		case strings.HasPrefix(line, "weir ") && !statusHeading.MatchString(line):
			steps = append(steps, &step{printedOn: computer, sentence: sentence, command: line})
		case commandInSentence.MatchString(line):
			hidden = append(hidden, line)
		default:
			sentence = line
		}
	}
	return steps, hidden
}

// place returns the words that name the computer on which to run the step.
func (s *step) place() string {
	if m := namedComputer.FindStringSubmatch(s.sentence); m != nil {
		return m[1]
	}
	return s.printedOn
}

// isCarriedOutBy reports whether a command is the step's, with any word for each placeholder. The
// user may add flags to a command that has placeholders.
func (s *step) isCarriedOutBy(command string) bool {
	if !placeholder.MatchString(s.command) {
		return command == s.command
	}

	printed, typed := strings.Fields(s.command), strings.Fields(command)
	fits := func(p, t string) bool { return p == t || placeholder.MatchString(p) }
	return len(typed) >= len(printed) && slices.EqualFunc(printed, typed[:len(printed)], fits)
}

func (s *step) String() string {
	return fmt.Sprintf("%q, which %s has printed below %q", s.command, s.printedOn, s.sentence)
}
