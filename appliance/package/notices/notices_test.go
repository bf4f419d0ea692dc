package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"
)

const goMod = "module example.com/app\ngo 1.27\nrequire example.com/lib v1.2.3\nreplace example.com/lib => ./lib\n"

// enterTree changes to a new source tree of a program that links one module and embeds one
// third-party file.
func enterTree(t *testing.T) {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range map[string]string{
		"go.mod":                       goMod,
		"LICENSE":                      "terms of the program",
		"main.go":                      "package main\nimport (\"embed\"; _ \"example.com/lib/used\")\n//go:embed web\nvar web embed.FS\nfunc main() {}\n",
		"web/vendor/chart-1.0.js":      "draw()",
		"web/vendor/chart-LICENSE.txt": "terms of the script",
		"lib/go.mod":                   "module example.com/lib\ngo 1.27\n",
		"lib/COPYING.md":               "terms of the library",
		"lib/NOTICE":                   "notice of the library",
		"lib/used/license.go":          "package used // irrelevant",
		"lib/used/LICENSE-MIT":         "terms of the package",
		"lib/unused/LICENSE":           "irrelevant",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}

	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", tree); err != nil {
		t.Fatal(err)
	}
}

// TestNotices builds a small program, and checks its notices and each reason to refuse them.
//
//weir:full-only
func TestNotices(t *testing.T) {
	enterTree(t)
	t.Setenv("CGO_ENABLED", "0")
	binary := t.TempDir() + "/app"
	if out, err := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	text, err := notices(binary)
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"terms of the program", "\nexample.com/lib v1.2.3\n", "terms of the library", "notice of the library",
		"terms of the package", "\nchart-1.0.js\n", "terms of the script", "\nGo 1.", "The Go Authors"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the notices lack %q", want)
		}
	}

	if strings.Contains(string(text), "irrelevant") {
		t.Errorf("the notices contain source code, or the licence of a package that is not linked:\n%s", text)
	}

	for _, c := range []struct{ name, change, want string }{
		{"module without a licence", "rm lib/COPYING.md lib/used/LICENSE-MIT", "example.com/lib v1.2.3: no licence file"},
		{"script without a licence", "rm web/vendor/chart-LICENSE.txt", "the licence of chart-1.0.js"},
		{"binary of another tree", "sed -i s/v1.2.3/v1.2.4/ go.mod", "links example.com/lib v1.2.3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterTree(t)
			if out, err := exec.Command("sh", "-c", c.change).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if _, err := notices(binary); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v, want one with %q", err, c.want)
			}
		})
	}
}
