package appliance

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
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
		if got := buildSourceOf(c.archived, &c.info).version(); got != release+c.want {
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

func TestUsedJournalRaisesTheOldestRelease(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "dpkg")
	root := t.TempDir()
	data := filepath.Join(root, "var/lib/weir/provider")
	if err := os.MkdirAll(data, 0o700); err != nil {
		t.Fatal(err)
	}
	if got := OldestReleaseBelow(filepath.Dir(data)); got != OldestRelease {
		t.Errorf("without the marker, the oldest release is %s", got)
	}
	if err := os.WriteFile(filepath.Join(data, "needs-0.7.0"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	prerm := exec.CommandContext(t.Context(), "sh", "package/deb/prerm", "upgrade", "0.6.0")
	prerm.Env = append(os.Environ(), "DPKG_ROOT="+root)
	out, err := prerm.CombinedOutput()
	if got := OldestReleaseBelow(filepath.Dir(data)); got != "0.7.0" || err != nil || !strings.Contains(string(out), "Install release 0.7.0") {
		t.Errorf("with the marker, the oldest release is %s, and the package says %q, %v", got, out, err)
	}
}

func TestPackageWarnsOfAReleaseThatCannotOpenTheData(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "dpkg")

	for version, wantWarning := range map[string]bool{
		release:                false,
		OldestRelease:          false,
		OldestRelease + "~rc1": true,
		"0.5.0":                true,
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "package/deb/prerm", "upgrade", version).CombinedOutput()
		warned := strings.Contains(string(out), "Install release "+OldestRelease)
		if err != nil || warned != wantWarning {
			t.Errorf("change to %s: %q, %v; want a warning: %v", version, out, err, wantWarning)
		}
	}
}
