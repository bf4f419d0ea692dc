package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// made returns the output of run for a kind, after checking that two runs produce the same bytes.
func made(t *testing.T, kind, binary string) []byte {
	t.Helper()
	t.Setenv("SOURCE_DATE_EPOCH", "1767225600")
	dir := t.TempDir()
	packages := filepath.Join(dir, "packages.tsv")
	if err := os.WriteFile(packages, []byte("libc6\t2.36-9+deb12u10\tamd64\tglibc\nudev\t252.39-1~deb12u1\tamd64\tsystemd\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	notices := filepath.Join(dir, "NOTICES.txt")
	if err := os.WriteFile(notices, []byte("its licences"), 0o600); err != nil {
		t.Fatal(err)
	}

	var files [2][]byte
	for i := range files {
		out := filepath.Join(dir, fmt.Sprint("out", i))
		if err := run([]string{kind, "-binary", binary, "-notices", notices, "-packages", packages, "-version", "1.2", "-out", out}); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}
		files[i] = b
	}

	if !bytes.Equal(files[0], files[1]) {
		t.Errorf("%s: the same input gives other bytes", kind)
	}
	return files[0]
}

// The SBOM lists each Debian package and Go module in the image exactly once.
func TestList(t *testing.T) {
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	var d document
	if err := json.Unmarshal(made(t, "sbom", binary), &d); err != nil {
		t.Fatal(err)
	}

	contained, ids := map[string]bool{}, map[string]bool{"SPDXRef-DOCUMENT": true}
	for _, r := range d.Relationships {
		contained[r.To] = true
	}

	locators := map[string]bool{}
	for _, p := range d.Packages {
		if ids[p.ID] || !contained[p.ID] {
			t.Errorf("%s is there twice, or not part of the appliance", p.ID)
		}
		ids[p.ID] = true
		for _, r := range p.Refs {
			locators[r.Locator] = true
		}
	}

	want := []string{"pkg:deb/debian/libc6@2.36-9%2Bdeb12u10?arch=amd64", "pkg:deb/debian/udev@252.39-1~deb12u1?arch=amd64"}
	info, _ := debug.ReadBuildInfo()
	for _, m := range info.Deps {
		want = append(want, "pkg:golang/"+m.Path+"@"+m.Version)
	}

	for _, w := range want {
		if !locators[w] {
			t.Errorf("%s is not in the list", w)
		}
	}
}

// umoci, which checks each digest, unpacks the container image into the binary and its supporting
// files.
func TestContainer(t *testing.T) {
	testenv.Need(t, "umoci")
	dir := t.TempDir()
	binary, archive, layout, bundle := filepath.Join(dir, "weir"), filepath.Join(dir, "oci.tar"), filepath.Join(dir, "layout"), filepath.Join(dir, "bundle")
	err := errors.Join(os.WriteFile(binary, []byte("a binary"), 0o700), os.WriteFile(archive, made(t, "oci", binary), 0o600), os.Mkdir(layout, 0o700))
	if err != nil {
		t.Fatal(err)
	}

	for _, args := range [][]string{{"tar", "-C", layout, "-xf", archive}, {"umoci", "unpack", "--rootless", "--image", layout + ":1.2", bundle}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}

	if b, err := os.ReadFile(filepath.Join(bundle, "rootfs/usr/bin/weir")); err != nil || string(b) != "a binary" {
		t.Errorf("the binary is %q, %v", b, err)
	}
	if b, err := os.ReadFile(filepath.Join(bundle, "rootfs/usr/share/doc/weir/NOTICES.txt")); err != nil || string(b) != "its licences" {
		t.Errorf("the notices are %q, %v", b, err)
	}
	if config, err := os.ReadFile(filepath.Join(bundle, "config.json")); err != nil || !bytes.Contains(config, []byte(`"/usr/bin/weir"`)) {
		t.Errorf("it does not start the binary: %s, %v", config, err)
	}
}
