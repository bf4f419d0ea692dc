package reserve

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/target"
)

func TestWorkStopsAtTheReserve(t *testing.T) {
	for size, reserve := range map[int64]int64{
		300 << 20: 100 << 20,
		20 << 30:  1 << 30,
		500 << 30: 10 << 30,
		100e12:    64 << 30,
	} {
		s := Space{Path: "/data", Size: size, Free: reserve + 1<<20}
		if err := s.Check("the fill", 1<<20); err != nil {
			t.Errorf("size %d: %v", size, err)
		}
		if err := s.Check("the fill", 1<<20+1); !errors.Is(err, target.ErrNoSpace) || !strings.Contains(err.Error(), "free at least 1 B there") {
			t.Errorf("size %d, one byte too many: %v", size, err)
		}
	}

	if err := (Space{}).Check("the fill", 1<<50); err != nil {
		t.Errorf("unknown space: %v", err)
	}
}

func TestMeasureAcceptsAPathThatDoesNotExistYet(t *testing.T) {
	dir := t.TempDir()
	if got, want := Measure(filepath.Join(dir, "new", "disk.img")).Size, Measure(dir).Size; got != want || got == 0 {
		t.Errorf("the size is %d, and that of the parent directory is %d", got, want)
	}
}
