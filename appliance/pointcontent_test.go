package appliance

import (
	"bytes"
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// A point that is read in pieces stays pinned during the reads and is released after an idle
// minute, whether the reader finished or was killed.
func TestReadingLetsGo(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	content := bytes.Repeat([]byte("content."), 512)
	put(t, s, "v", content, 1<<20)
	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "first"); err != nil {
		t.Fatal(err)
	}

	pins := func(want int) {
		t.Helper()
		if list, err := s.pins.Pins(t.Context()); err != nil || len(list) != want {
			t.Errorf("%d pins, want %d: %v", len(list), want, err)
		}
	}

	for range 2 { // one pin for all pieces
		r, err := s.pointReader.PointContent(t.Context(), api.DefaultGroup, "first", "v")
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(content))
		if err := r.ReadAt(got, 1<<20); err != nil || !bytes.Equal(got, content) {
			t.Errorf("it reads %.16q: %v", got, err)
		}

		pins(1)
	}

	if err := s.pointReader.Close(); err != nil {
		t.Error(err)
	}

	pins(0)

	if _, err := s.pointReader.PointContent(t.Context(), api.DefaultGroup, "first", "v"); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("it was opened behind the close: %v", err)
	}
}

// An export pins its point until it has read the last range, and no longer.
func TestDeleteBehindExport(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	for _, off := range []int64{0, 1 << 20} {
		put(t, s, "v", bytes.Repeat([]byte{1}, 4096), off)
	}

	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "nightly"); err != nil {
		t.Fatal(err)
	}

	r, err := s.pointReader.PointContent(t.Context(), api.DefaultGroup, "nightly", "v")
	if err != nil {
		t.Fatal(err)
	}

	ranges, err := r.DataRanges(0, r.Size())
	if err != nil || len(ranges) != 2 {
		t.Fatalf("%v, %v", ranges, err)
	}

	for _, x := range ranges {
		if err := s.points.DeleteSnapshot(t.Context(), api.DefaultGroup, "nightly"); !errors.Is(err, api.ErrConflict) {
			t.Fatalf("during the export: %v", err)
		}
		if err := r.ReadAt(make([]byte, x.Len), x.Off); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.points.DeleteSnapshot(t.Context(), api.DefaultGroup, "nightly"); err != nil {
		t.Errorf("behind the export: %v", err)
	}
}
