package guide

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestReadmeRepeatsTheGuide checks that the README's commands for two sites are those of the pages
// that tests/packaged runs. The only other commands must be those that tests/system runs.
func TestReadmeRepeatsTheGuide(t *testing.T) {
	read := func(path string, sections ...string) (lines []string) {
		page, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range commands(string(page), sections...) {
			text, _, _ := strings.Cut(c.text, " #")
			lines = append(lines, c.machine+"$ "+strings.TrimSpace(text))
		}
		return lines
	}

	want := slices.Concat(
		read("README.md", "Replicate and restore"),
		read("docs/guide/two-sites.md")[:3],
		read("docs/guide/moving.md", "Move the site", "Finish the move"))
	if got := read("README.md"); len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("the README has the commands\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
