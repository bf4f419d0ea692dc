package guide

import (
	"regexp"
	"slices"
	"strings"
)

// command is one command of a page.
type command struct {
	line    int
	machine string
	text    string
	shown   string // expected output, as shown on the page
}

var (
	prompt = regexp.MustCompile(`^ {4,}([a-z0-9-]*)\$ (.+)`)
	figure = regexp.MustCompile(`\d+(?:\.\d+)? ?(?:[KMGT]i)?B\b|(?:\d+(?:\.\d+)? ?(?:ms|µs|min|[smhd]))+\b|\d+(?:\.\d+)?`)
)

// commands returns the commands of a page in their order: all, or those of the sections with these
// headings.
func commands(page string, sections ...string) (all []command) {
	inBlock, wanted := false, len(sections) == 0
	for i, line := range strings.Split(page, "\n") {
		if heading, ok := strings.CutPrefix(line, "## "); ok && len(sections) > 0 {
			wanted = slices.Contains(sections, heading)
		}

		m := prompt.FindStringSubmatch(line)
		switch {
		case m != nil && wanted:
			all, inBlock = append(all, command{line: i + 1, machine: m[1], text: m[2]}), true
		case line != "" && !strings.HasPrefix(line, "    "):
			inBlock = false
		case inBlock && strings.HasSuffix(all[len(all)-1].text, `\`):
			all[len(all)-1].text += "\n" + line
		case inBlock:
			all[len(all)-1].shown += line + "\n"
		}
	}

	return all
}

// levelled splits text into non-empty lines, and normalizes the white space and numbers that can
// differ between runs.
func levelled(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, figure.ReplaceAllString(strings.Join(words, " "), "0")+"\n")
		}
	}
	return lines
}

// matches reports whether the printed output matches the output shown on a page.
func matches(shown, printed string) bool {
	shown = strings.ReplaceAll(shown, " UTC", " …")
	var pattern strings.Builder
	for _, line := range levelled(shown) {
		if line == "…\n" {
			pattern.WriteString(`(?:.*\n)*`)
			continue
		}
		pattern.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*"))
	}
	return regexp.MustCompile("^" + pattern.String() + "$").MatchString(strings.Join(levelled(printed), ""))
}
