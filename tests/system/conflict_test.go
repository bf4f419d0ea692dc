package system

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestConflictIsResolved writes to standby disks outside Weir. The health report says how to
// resolve the conflict, and nothing is overwritten until the operator decides. The chosen content
// is then kept, and the replaced content is saved.
func TestConflictIsResolved(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	ours, theirs := filepath.Join(t.TempDir(), "ours"), filepath.Join(t.TempDir(), "theirs")
	detached := filepath.Join(t.TempDir(), "detached")
	d := start(t, ctx, upSpec(t, "--volume", "v:8M", "--disk", "v:raw:"+ours, "--disk", "v:raw:"+theirs, "--disk", "v:raw:"+detached))
	writeBlock(t, d, 1)
	waitDisks(t, ctx, d, "v")

	foreign := bytes.Repeat([]byte("mine"), 1024)
	for _, place := range []string{ours, theirs, detached} {
		putAt(t, place, foreign)
	}

	writeBlock(t, d, 2)
	weir(t, ctx, d, "snapshot", "create", "v@second")
	byPlace := inConflict(t, ctx, d, ours, theirs, detached)
	if out := weir(t, ctx, d, "disk", "detach", byPlace[detached]); !strings.Contains(out, "was in conflict") {
		t.Errorf("a disk in conflict is detached as if it held its point: %q", out)
	}

	testenv.Eventually(t, "the status names the way out", func() error {
		if out := weir(t, ctx, d, "status"); !strings.Contains(out, "weir disk conflict resolve") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})

	if out := weir(t, ctx, d, "disk", "conflict", "show"); strings.Count(out, "--keep theirs") != 2 {
		t.Errorf("conflict show:\n%s", out)
	}

	for args, want := range map[string]string{
		byPlace[ours] + " --keep mine": "want ours or theirs",
		byPlace[ours]:                  "want ours or theirs",
		"00000000-0000-4000-8000-000000000000 --keep ours": "disk",
	} {
		line := append([]string{weirBinary, "disk", "conflict", "resolve", "--admin", d.Addresses.Admin}, strings.Fields(args)...)
		if out, err := harness.Run(ctx, line...); err == nil || !strings.Contains(out, want) {
			t.Errorf("resolve %s: %v: %s", args, err, out)
		}
	}

	if !bytes.Equal(blockOf(t, ours), foreign) || !bytes.Equal(blockOf(t, theirs), foreign) {
		t.Fatal("a disk was changed before anybody decided")
	}

	weir(t, ctx, d, "disk", "conflict", "resolve", byPlace[theirs], "--keep", "theirs")
	out := weir(t, ctx, d, "disk", "conflict", "resolve", byPlace[ours], "--keep", "ours")
	saved, err := filepath.Glob(ours + ".weir-saved-*")
	if err != nil || len(saved) != 1 || !strings.Contains(out, saved[0]) {
		t.Errorf("saved %v, %v; it says:\n%s", saved, err, out)
	} else if b, err := os.ReadFile(saved[0]); err != nil || !bytes.Contains(b, foreign) {
		t.Errorf("what was replaced is not in %s: %v", saved[0], err)
	}

	waitDisks(t, ctx, d, "v")
	sameAsVolume(t, d, "v", ours)
	if !bytes.Equal(blockOf(t, theirs), foreign) {
		t.Error("the disk that was to stay was changed")
	}
	if out := weir(t, ctx, d, "disk", "conflict", "show"); !strings.Contains(out, "no disk is in conflict") {
		t.Errorf("afterwards:\n%s", out)
	}
}

// writeBlock fills the first block of volume v with one value.
func writeBlock(t *testing.T, d *harness.Daemon, value byte) {
	t.Helper()
	c := dialNBD(t, d, "v")
	defer c.Close()
	if err := c.WriteAt(bytes.Repeat([]byte{value}, 4096), 0, true); err != nil {
		t.Fatal(err)
	}
}

// putAt overwrites the first block of a standby disk's file.
func putAt(t *testing.T, place string, p []byte) {
	t.Helper()
	f, err := os.OpenFile(place, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(p, 0); err != nil {
		t.Fatal(err)
	}
}

func blockOf(t *testing.T, place string) []byte {
	t.Helper()
	b, err := os.ReadFile(place)
	if err != nil || len(b) < 4096 {
		t.Fatalf("%s: %d bytes, %v", place, len(b), err)
	}
	return b[:4096]
}

// inConflict waits until all places are in conflict, and returns the disks' IDs.
func inConflict(t *testing.T, ctx context.Context, d *harness.Daemon, places ...string) map[string]string {
	t.Helper()
	byPlace := make(map[string]string)
	testenv.Eventually(t, "the disks are in conflict", func() error {
		var list []api.Disk
		if err := json.Unmarshal([]byte(weir(t, ctx, d, "disk", "conflict", "show", "--json")), &list); err != nil {
			return err
		}

		for _, x := range list {
			byPlace[x.Place] = x.ID
		}

		for _, p := range places {
			if byPlace[p] == "" {
				return fmt.Errorf("%s is not: %+v", p, list)
			}
		}

		return nil
	})

	return byPlace
}
