package group

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
)

// A gateway that always restarts before an epoch ends exceeds its log budget by at most one
// segment.
func TestShortLivesKeepTheLogBudget(t *testing.T) {
	const segments = 8
	dir := filepath.Join(t.TempDir(), "g")
	opt := intercept.Options{LogBudget: segments << 19, SegmentBytes: 1 << 19, EpochInterval: time.Hour}
	g, err := intercept.Create(dir, opt)
	if err != nil {
		t.Fatal(err)
	}

	_, err = g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20})
	if err = errors.Join(err, g.Close()); err != nil {
		t.Fatal(err)
	}

	for range 3 * segments {
		if g, err = intercept.Open(dir, opt); err != nil {
			t.Fatal(err)
		}
		awaitLogBudget(t.Context(), g)
		if err := errors.Join(g.Volumes()[0].WriteAt(bytes.Repeat([]byte{1, 2, 3, 4}, 16<<10), 0, false), g.Close()); err != nil {
			t.Fatal(err)
		}
	}

	if files, _ := filepath.Glob(filepath.Join(dir, "*.seg")); len(files) < segments || len(files) > segments+1 {
		t.Errorf("%d segments, for a budget of %d", len(files), segments)
	}
}
