package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// failureLines is how much of a failed test's output is printed. For a hung test, all stacks are
// printed.
const failureLines = 300

// report prints results as they arrive, and the summary at the end.
type report struct {
	w         io.Writer
	later     int            // number of tests that only later tiers run
	remaining map[string]int // jobs without a result, by package
	results   []result

	buildTime, testTime time.Duration
}

func newReport(w io.Writer, jobs []*job, later int) *report {
	r := &report{w: w, later: later, remaining: map[string]int{}}
	for _, j := range jobs {
		r.remaining[j.pkg.Path]++
	}
	return r
}

func (r *report) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.w, format, args...) }

func (r *report) add(res result) {
	r.results = append(r.results, res)
	if res.err != nil {
		r.printFailure(res)
	}
	if r.remaining[res.pkg.Path]--; r.remaining[res.pkg.Path] == 0 {
		r.printPackage(res.pkg.Path)
	}
}

func (r *report) printFailure(res result) {
	r.printf("\nFAIL %s with seed %d: %v\n", res.job, res.seed, res.err)
	lines := res.logLines()
	if errors.Is(res.err, errHung) {
		lines = condenseStacks(lines)
	} else if omitted := len(lines) - failureLines; omitted > 0 {
		note := fmt.Sprintf("[%d more lines are in %s]\n", omitted, res.logPath())
		lines = slices.Replace(lines, failureLines/2, failureLines/2+omitted, note)
	}
	r.printf("%s\n", strings.Join(lines, ""))
}

// logLines returns the output of a test, or the reason why it cannot be read.
func (r result) logLines() []string {
	text, err := os.ReadFile(r.logPath())
	if err != nil {
		return []string{err.Error() + "\n"}
	}
	return slices.Collect(strings.Lines(string(text)))
}

func (r *report) printPackage(path string) {
	verdict, tests, cpu := "ok", 0, time.Duration(0)
	for _, res := range r.results {
		if res.pkg.Path != path {
			continue
		}
		tests++
		cpu += res.cpu
		if res.err != nil {
			verdict = "FAIL"
		}
	}

	r.printf("%-4s %-36s %4d tests %7.1f s of processor time\n", verdict, path, tests, cpu.Seconds())
}

func (r *report) failed() []result {
	return slices.DeleteFunc(slices.Clone(r.results), func(res result) bool { return res.err == nil })
}

// summarize ends with the failures, because a long log is often read from its end.
func (r *report) summarize() {
	r.printSlowest()
	skipped := r.printSkips()
	if r.later > 0 {
		r.printf("\n%d more tests run only in a later tier; see docs/dev/testing.md.\n", r.later)
	}

	r.printf("\nBuilding took %v and testing took %v.\n", r.buildTime.Round(time.Second), r.testTime.Round(time.Second))
	failed := r.failed()
	for _, res := range failed {
		if lines := excerpt(res.logLines()); len(lines) > 0 {
			r.printf("\nFrom the output of %s:\n  %s\n\n", res.job, strings.Join(lines, "\n  "))
		}
	}

	r.printf("%d passed, %d failed, %d skipped\n", len(r.results)-len(failed)-skipped, len(failed), skipped)
	for _, res := range failed {
		r.printf("\nFAIL %s: %v\n  output: %s\n  repeat: %s\n", res.job, res.err, res.logPath(), res.repeatCommand())
	}
}

// printSlowest lists the ten slowest tests, and writes the times of all tests to a file.
func (r *report) printSlowest() {
	var lines []string
	for _, res := range slices.SortedFunc(slices.Values(r.results), func(a, b result) int { return cmp.Compare(b.wall, a.wall) }) {
		lines = append(lines, fmt.Sprintf("%7.1f s %7.1f s  %-5s  %s\n", res.wall.Seconds(), res.cpu.Seconds(), res.mode(), res.job))
	}
	path := filepath.Join(logDir, "times.txt")
	r.printf("\nSlowest tests, with elapsed time and processor time (all are in %s):\n", path)
	r.printf("%s", strings.Join(lines[:min(10, len(lines))], ""))
	if err := os.WriteFile(path, []byte(strings.Join(lines, "")), 0o644); err != nil {
		r.printf("%v\n", err)
	}
}

// printSkips lists skipped tests and subtests by reason, and returns the number of skipped
// top-level tests.
func (r *report) printSkips() (skipped int) {
	byReason := map[string][]string{}
	for _, res := range r.results {
		for _, s := range res.skips {
			byReason[s.Reason] = append(byReason[s.Reason], res.pkg.Path+" "+s.Test)
		}
		if res.skipped() {
			skipped++
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		slices.Sort(byReason[reason])
		r.printf("\nSkipped: %s\n  %s\n", reason, strings.Join(byReason[reason], "\n  "))
	}

	return skipped
}
