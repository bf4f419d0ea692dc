package packaged

import (
	"debug/buildinfo"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleaseFiles builds a release, and checks its checksums, its licence notices and the
// documents in its package.
//
//weir:full-only
func TestReleaseFiles(t *testing.T) {
	testenv.Need(t, "dpkg-deb")
	root, err := harness.Root()
	check(t, err)
	binary, err := harness.Build(t.Context())
	check(t, err)
	dir := t.TempDir()
	_, err = harness.Run(t.Context(), "env", "COMPRESSION=none", filepath.Join(root, "appliance/package/release.sh"), binary, dir, "1")
	check(t, err)

	prints := func(script string, wanted ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "export LC_ALL=C; "+script)
		cmd.Dir = dir

		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}

		for _, want := range wanted {
			if !strings.Contains(string(out), want) {
				t.Errorf("%s does not print %q", script, want)
			}
		}
	}

	prints("sha256sum --check --strict SHA256SUMS", "NOTICES.txt: OK", "weir_1_amd64.deb: OK", "weir_1_linux_amd64: OK")
	prints("dpkg-deb --raw-extract weir_1_amd64.deb tree; cd tree; md5sum --check DEBIAN/md5sums", "usr/bin/weir: OK", "doc/weir/guide.md: OK")
	prints("cmp weir_1_linux_amd64 tree/usr/bin/weir; cmp NOTICES.txt tree/usr/share/doc/weir/NOTICES.txt")
	prints("cd tree/usr/share/man/man1; zcat weir.1.gz weir-protect.1.gz", ".TH WEIR 1", "WEIR PROTECT VM")
	prints("cd tree/usr/share/doc/weir; zcat changelog.gz; cat CHANGELOG.md guide/upgrade.md",
		"weir (1)", "## 0.1.0", "](guide/upgrade.md)", "](../CHANGELOG.md)")
	checkManualLinks(t, filepath.Join(dir, "tree/usr/share/doc/weir"))

	info, err := buildinfo.ReadFile(binary)
	check(t, err)
	components := []string{"\n" + info.Main.Path + "\n", "\nGo 1.", "htmx-LICENSE.txt", "uplot-LICENSE.txt", "Mozilla Public License"}
	for _, m := range info.Deps {
		components = append(components, "\n"+m.Path+" "+m.Version+"\n")
	}

	prints("cat NOTICES.txt", components...)
}

// checkManualLinks checks that the manual in dir links only to files that the package has.
func checkManualLinks(t *testing.T, dir string) {
	t.Helper()
	relativeLink := regexp.MustCompile(`\]\(([^):#\s]+)[)#]`)
	check(t, filepath.WalkDir(dir, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}

		text, err := os.ReadFile(page)
		for _, m := range relativeLink.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil {
				t.Errorf("%s: broken link %s", page, m[1])
			}
		}
		return err
	}))
}
