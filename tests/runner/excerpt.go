package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/tests/testenv"
)

// The size of an excerpt.
const (
	excerptLines   = 12
	excerptColumns = 400
)

var (
	// scriptFailure matches the line that testscript prints after the output of a failed command.
	scriptFailure = regexp.MustCompile(`^ +FAIL: \S+:\d+: `)
	crashStart    = regexp.MustCompile(`^(panic: |fatal error: |WARNING: DATA RACE)`)
)

// excerpt returns the lines of a failed test's output that most likely state the cause. The end of
// the output rarely does, because tests print the logs of their daemons there. The summary repeats
// these lines for readers who have only the end of a CI log.
func excerpt(output []string) (short []string) {
	var lines []string
	if i := slices.IndexFunc(output, scriptFailure.MatchString); i >= 0 {
		lines = output[:i+1]
	} else if i := slices.IndexFunc(output, crashStart.MatchString); i >= 0 {
		lines = output[i:min(len(output), i+excerptLines)]
	} else {
		lines = failedMessages(output)
	}

	for _, line := range lines[max(0, len(lines)-excerptLines):] {
		short = append(short, fmt.Sprintf("%.*s", excerptColumns, strings.TrimSpace(line)))
	}

	return short
}

// failedMessages returns the first line of each message, except for progress reports and for the
// messages of subtests that did not fail.
func failedMessages(output []string) (messages []string) {
	passed, current := map[string]bool{}, ""
	for _, line := range output {
		if m := resultLine.FindStringSubmatch(line); m != nil {
			passed[m[3]] = m[2] != "FAIL"
		}
	}

	for _, line := range output {
		if m := currentLine.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := messageLine.FindStringSubmatch(line); m != nil && !passed[current] && !strings.HasPrefix(m[1], testenv.ProgressMarker) {
			messages = append(messages, line)
		}
	}

	return messages
}
