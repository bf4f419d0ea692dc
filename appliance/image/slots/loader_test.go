package slots

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

func TestRepairLoader(t *testing.T) {
	const released = "MZ\x00search --no-floppy --label --set=root WEIR-BOOT\n"

	b := &Boot{Dir: t.TempDir(), Run: func(context.Context, ...string) error { return nil }}
	put := func(name, content string) string {
		path := filepath.Join(b.Dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	installed := put(loaderPath, released)
	put("EFI/BOOT/LOADER.NEW", "left by a power cut")

	for _, step := range []struct {
		source, want    string
		replaces, fails bool
	}{
		{source: filepath.Join(b.Dir, "absent"), want: released, fails: true},
		{source: put("weir/first", "first"), want: "first", replaces: true},
		{source: put("weir/second", "second"), want: "first"},
	} {
		replaced, err := b.RepairLoader(t.Context(), step.source)
		got, _ := os.ReadFile(installed)
		if replaced != step.replaces || (err != nil) != step.fails || string(got) != step.want {
			t.Errorf("%+v: replaced %t, error %v, and the loader is %q", step, replaced, err, got)
		}
	}
}
