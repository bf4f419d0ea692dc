package appliance

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// An image exported on the daemon's machine has the point's content. Exports into the data
// directory or over an existing file are refused, and a cancelled one leaves nothing behind.
func TestExportPoint(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	content := bytes.Repeat([]byte("content."), 1<<15)
	put(t, s, "v", content, 1<<20)
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}
	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "first"); err != nil {
		t.Fatal(err)
	}

	put(t, s, "v", make([]byte, len(content)), 1<<20) // not in the point

	dir := t.TempDir()
	in := api.Export{Volume: "v", File: filepath.Join(dir, "v.img")}
	reports := 0
	out, err := s.pointReader.ExportPoint(t.Context(), api.DefaultGroup, "first", in, func(p api.Progress) {
		reports++
		if list, err := s.clones.Clones(t.Context()); err != nil || len(list) != 0 { // a kill now would leak such a clone
			t.Errorf("clones during an export: %v, %v", list, err)
		}
		if list, err := s.pins.Pins(t.Context()); err != nil || len(list) != 1 {
			t.Errorf("pins during an export: %v, %v", list, err)
		}
		if _, err := os.Stat(in.File); err == nil {
			t.Error("the file is there before it is complete")
		}
	})
	if err != nil || reports == 0 || out.Size != 4<<20 || out.State == "" {
		t.Fatalf("%+v after %d reports: %v", out, reports, err)
	}

	want := make([]byte, 4<<20)
	copy(want[1<<20:], content)
	if got, err := os.ReadFile(in.File); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the image differs: %v", err)
	}

	for _, x := range []struct {
		in   api.Export
		want error
	}{
		{in, api.ErrConflict},
		{api.Export{Volume: "v", File: filepath.Join(c.Data, "x.img")}, api.ErrInvalid},
		{api.Export{Volume: "v", File: "x.img"}, api.ErrInvalid},
		{api.Export{Volume: "v", File: "/x", Format: "vhd"}, api.ErrInvalid},
		{api.Export{Volume: "w", File: filepath.Join(dir, "w.img")}, api.ErrNotFound},
		{api.Export{Volume: "v", File: filepath.Join(dir, "none", "v.img")}, api.ErrNotFound},
	} {
		if _, err := s.pointReader.ExportPoint(t.Context(), api.DefaultGroup, "first", x.in, quiet); !errors.Is(err, x.want) {
			t.Errorf("%+v: %v, want %v", x.in, err, x.want)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	in.File = filepath.Join(dir, "cut.img")
	if _, err := s.pointReader.ExportPoint(ctx, api.DefaultGroup, "first", in, func(api.Progress) { cancel() }); err == nil {
		t.Log("the whole image had been read when it was cancelled")
	}

	left, err := os.ReadDir(dir)
	if err != nil || len(left) > 2 {
		t.Errorf("left: %v, %v", left, err)
	}
	if list, err := s.pins.Pins(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("pins that stay: %v, %v", list, err)
	}
}
