//weir:race-soak-only
package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestDemo(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	var out bytes.Buffer
	r, err := Run(ctx, Options{Rounds: 2, Out: &out})
	if err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if !r.Equal || !r.Undone || len(r.Steps) != 12 || r.WireBytes == 0 || r.WireBytes >= r.HostBytes || len(r.Chunks) == 0 {
		t.Errorf("report %+v", r)
	}

	for _, row := range classes.OfChunks(r.Chunks) {
		if row.Changed < 50_000 || strings.Count(out.String(), "\n"+row.Name) != 1 {
			t.Errorf("the class is not exercised, or has not one row: %+v\n%s", row, &out)
		}
	}

	story := regexp.MustCompile(`(?s)^This demo .*` +
		`\n1\. Replicate\n.*\ntotal .*same state hash\n` +
		`\n2\. Go back\n.*has the file again.*equals that second, byte by byte\n` +
		`\n3\. Move\n.*\nreleased disk +equals what was written, byte by byte\n` +
		`\nPassed: Weir replicated, went back and moved [^\n]*\n$`)
	if !story.Match(out.Bytes()) {
		t.Errorf("the output lacks a part, or does not end with the verdict:\n%s", &out)
	}

	// The revert and the last writes must not count in the figures.
	total := stepRow("total", r.HostBytes, r.WireBytes)
	if !strings.Contains(out.String(), total) || strings.Contains(out.String(), "Hosts changed") {
		t.Errorf("%q is not the only total:\n%s", total, &out)
	}
}

func TestStepRowsAreAligned(t *testing.T) {
	want := len(fmt.Sprintf(stepLine, "STEP", "WRITTEN", "SENT", "RATIO"))
	for _, title := range stepTitles {
		if row := stepRow(title, 1023<<10, 100); len(row) != want {
			t.Errorf("%q has %d columns, want %d", row, len(row), want)
		}
	}
}

func TestWrongByteOnTheDiskIsFound(t *testing.T) {
	d := &demo{truth: make([]byte, readBytes+block), disk: filepath.Join(t.TempDir(), "disk.img")}
	if err := os.WriteFile(d.disk, d.truth, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := d.compareDisk(); err != nil {
		t.Fatal(err)
	}

	d.truth[len(d.truth)-1] = 1
	if err := d.compareDisk(); !errors.Is(err, api.ErrDiffers) {
		t.Errorf("got %v, want %v", err, api.ErrDiffers)
	}
}

func TestLaterRunGetsItsOwnDirectory(t *testing.T) {
	kept := t.TempDir()
	if dir, err := directory(kept); err != nil || dir != kept {
		t.Fatalf("the first run uses %q, %v; want %q", dir, err, kept)
	}

	if err := os.Mkdir(filepath.Join(kept, dataDir), 0o700); err != nil {
		t.Fatal(err)
	}
	if dir, err := directory(kept); err != nil || filepath.Dir(dir) != kept {
		t.Errorf("the second run uses %q, %v; want a directory inside %q", dir, err, kept)
	}
}
