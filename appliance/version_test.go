package appliance

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"

	"github.com/weirstor/weir/target/release"
)

func TestVersionNamesTheCommit(t *testing.T) {
	t.Parallel()
	const checkout = "$Format" // not an archive
	git := func(modified string) debug.BuildInfo {
		return debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified}}}
	}

	module := func(version string) debug.BuildInfo { return debug.BuildInfo{Main: debug.Module{Version: version}} }
	for name, c := range map[string]struct {
		archived string
		info     debug.BuildInfo
		want     string
	}{
		"a checkout":                       {checkout, git("false"), "-01234567"},
		"a checkout with changes":          {checkout, git("true"), "-01234567+"},
		"a copy without git":               {checkout, module("(devel)"), ""},
		"go install":                       {checkout, module("v0.0.0-20261230010203-abcdef012345"), "-abcdef01"},
		"go install after a tag":           {checkout, module("v0.3.1-0.20261230010203-abcdef012345"), "-abcdef01"},
		"an archive":                       {"fedcba9876543210", module("(devel)"), "-fedcba98"},
		"an archive in another repository": {"fedcba9876543210", git("true"), "-fedcba98"},
	} {
		if got := buildSourceOf(c.archived, &c.info).version(); got != release.Current+c.want {
			t.Errorf("%s: version %q, want %q", name, got, release.Current+c.want)
		}
	}
}

func TestChangelogStartsWithThisVersion(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if m := regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(text); m == nil || string(m[1]) != release.Current {
		t.Errorf("the first section of CHANGELOG.md is %q, want %s", m, release.Current)
	}
}
