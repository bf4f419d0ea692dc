package appliance

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersionNamesTheCommit(t *testing.T) {
	t.Parallel()
	const checkout = "$Format" // not an archive
	git := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified}}
	}
	for name, c := range map[string]struct {
		archived string
		settings []debug.BuildSetting
		want     string
	}{
		"a checkout":                       {checkout, git("false"), "-01234567"},
		"a checkout with changes":          {checkout, git("true"), "-01234567+"},
		"a copy without git":               {checkout, nil, ""},
		"an archive":                       {"fedcba9876543210", nil, "-fedcba98"},
		"an archive in another repository": {"fedcba9876543210", git("true"), "-fedcba98"},
	} {
		if got := buildSourceOf(c.archived, c.settings).version(); got != release+c.want {
			t.Errorf("%s: version %q, want %q", name, got, release+c.want)
		}
	}
}

func TestChangelogStartsWithThisVersion(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if m := regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(text); m == nil || string(m[1]) != release {
		t.Errorf("the first section of CHANGELOG.md is %q, want %s", m, release)
	}
}
