package ingest

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/target"
)

// TestRangesJoin checks that an error's ranges are bounded and lose nothing.
func TestRangesJoin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r touchedRanges
		type span struct{ off, n int64 }
		var all []span
		for range rapid.IntRange(0, 6000).Draw(t, "n") {
			s := span{int64(len(all)*7919%6007) * 100000, 4096}
			all = append(all, s)
			r.add(s.off, s.n)
		}

		list := r.extents()
		if len(list) > rangesMax {
			t.Fatalf("%d ranges", len(list))
		}

		for _, s := range all {
			if !slices.ContainsFunc(list, func(e target.Extent) bool { return e.Off <= s.off && s.off+s.n <= e.Off+e.Len }) {
				t.Fatalf("%+v is lost", s)
			}
		}
	})
}
