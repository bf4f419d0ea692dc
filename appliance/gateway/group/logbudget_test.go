package group

import (
	"bytes"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
)

// A gateway that always restarts before an epoch ends exceeds its log budget by at most the open
// segment and the next one.
func TestShortLivesKeepTheLogBudget(t *testing.T) {
	const segments, segmentBytes = 8, 1 << 19
	dir := filepath.Join(t.TempDir(), "g")
	opt := intercept.Options{LogBudget: segments * segmentBytes, SegmentBytes: segmentBytes, EpochInterval: time.Hour}
	g, err := intercept.Create(dir, opt)
	if err != nil {
		t.Fatal(err)
	}

	_, err = g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20})
	if err = errors.Join(err, g.Close()); err != nil {
		t.Fatal(err)
	}

	for range 4 * segments {
		if g, err = intercept.Open(dir, opt); err != nil {
			t.Fatal(err)
		}
		awaitLogBudget(t.Context(), g)
		if err := errors.Join(g.Volumes()[0].WriteAt(bytes.Repeat([]byte{1, 2, 3, 4}, 64<<10), 0, false), g.Close()); err != nil {
			t.Fatal(err)
		}
	}

	var allocated int64
	files, _ := filepath.Glob(filepath.Join(dir, "*.seg"))
	for _, name := range files {
		var info syscall.Stat_t
		if err := syscall.Stat(name, &info); err != nil {
			t.Fatal(err)
		}
		allocated += info.Blocks * 512
	}

	if allocated == 0 || allocated > opt.LogBudget+2*segmentBytes {
		t.Errorf("%d segments take %d bytes, for a budget of %d", len(files), allocated, opt.LogBudget)
	}
}
