package extentcopy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/target"
)

func TestCopyLeavesOutZeroes(t *testing.T) {
	src := make([]byte, 3*pieceBytes+100)
	for _, at := range []int{0, 4096, 3 * 4096, pieceBytes - 1, pieceBytes, 2*pieceBytes + 1, len(src) - 1} {
		src[at] = 1
	}

	ranges := []target.Range{{Len: 2 * pieceBytes}, {Off: 2 * pieceBytes}, {Off: 3*pieceBytes - 4096, Len: 4196}}
	want := []target.Range{{Len: 8192}, {Off: 3 * 4096, Len: 4096}, {Off: pieceBytes - 4096, Len: 4096},
		{Off: pieceBytes, Len: 4096}, {Off: 3 * pieceBytes, Len: 100}}
	for _, workers := range []int{1, 4} {
		var mu sync.Mutex
		var got []target.Range
		var done int64
		c := &Copier{
			HoleBytes: 4096,
			Workers:   workers,
			Read:      func(p []byte, off int64) error { copy(p, src[off:]); return nil },
			Write: func(p []byte, off int64) error {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, target.Range{Off: off, Len: int64(len(p))})
				return nil
			},
			Done: func(piece target.Range) { done += piece.Len },
		}

		if err := c.Copy(t.Context(), ranges...); err != nil {
			t.Fatal(err)
		}
		if workers > 1 {
			slices.SortFunc(got, func(a, b target.Range) int { return cmp.Compare(a.Off, b.Off) })
		}
		if !slices.Equal(got, want) || done != 2*pieceBytes+4196 {
			t.Errorf("%d workers wrote %v and reported %d bytes, want %v", workers, got, done, want)
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.Copy(ctx, ranges...); !errors.Is(err, context.Canceled) {
			t.Errorf("%d workers after cancellation: %v", workers, err)
		}
	}
}
