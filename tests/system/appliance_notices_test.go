package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The appliance has the binary's licence notices and the copyright file of each Debian package,
// including those that only boot it.
//
//weir:full-only
func TestApplianceNotices(t *testing.T) {
	built, dir, ctx := filepath.Dir(applianceImage(t)), t.TempDir(), testContext(t, 5*time.Minute)
	run(t, ctx, "tar", "-C", dir, "-xf", filepath.Join(built, "weir.update"), "root.squashfs")
	run(t, ctx, "unsquashfs", "-d", filepath.Join(dir, "root"), filepath.Join(dir, "root.squashfs"), "usr/share/doc")
	docs := filepath.Join(dir, "root/usr/share/doc")
	run(t, ctx, "cmp", filepath.Join(built, "NOTICES.txt"), filepath.Join(docs, "weir/NOTICES.txt"))

	for name := range strings.FieldsSeq(run(t, ctx, "cut", "-f1", filepath.Join(built, "packages.tsv"))) {
		if text, err := os.ReadFile(filepath.Join(docs, name, "copyright")); len(text) == 0 {
			t.Errorf("package %s has no copyright file: %v", name, err)
		}
	}

	bill, err := os.ReadFile(filepath.Join(built, "weir.spdx.json"))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"linux-image-", "busybox-static", "grub-pc-bin", "grub-efi-amd64-bin"} {
		if !strings.Contains(string(bill), name) {
			t.Errorf("the bill of materials lacks %s", name)
		}
	}
}
