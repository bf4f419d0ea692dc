package wal

import (
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
)

// dropped counts how often its pages are dropped from the cache.
type dropped struct {
	vfs.File
	times int
}

func (d *dropped) Drop(int64, int64) { d.times++ }

// Of many free files, only those to be used next stay in the page cache. Each of the others is
// dropped once.
func TestWarmFiles(t *testing.T) {
	const segment, more = 32 << 20, 3
	l := &segmentPool{opt: &Options{SegmentBytes: segment}, warm: warmBytes()}
	if l.warm < warmMin {
		t.Fatalf("%d bytes stay in the page cache, at least %d should", l.warm, warmMin)
	}

	l.warm = warmMin
	var files []*dropped
	for range warmMin/segment + more {
		d := new(dropped)
		files = append(files, d)
		l.free = append(l.free, logFile{file: d})
		l.evictFree()
	}

	for i, d := range files {
		want := 0
		if i < more {
			want = 1
		}
		if d.times != want {
			t.Errorf("file %d of %d was dropped %d times, want %d", i, len(files), d.times, want)
		}
	}
}
