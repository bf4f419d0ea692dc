package blockdiff

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

const block = leaf.BlockSize

// volume returns a Source of size bytes whose listed blocks start with a non-zero byte.
func volume(size int64, blocks ...int) Source {
	b := make([]byte, size)
	for _, i := range blocks {
		b[i*block] = 1
	}
	read := func(p []byte, off int64) error {
		_, err := bytes.NewReader(b).ReadAt(p, off)
		return err
	}
	return Padded(Hashed(read, size, make([]byte, 3*block)), size)
}

// damagedAt makes the batch of s that starts at block bad unreadable.
func damagedAt(s Source, bad int64) Source {
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		if first == bad {
			return nil, ErrUnreadable
		}
		return s(ctx, first, count)
	}
}

func TestComparison(t *testing.T) {
	const size = 20*block + 512
	for _, c := range []struct {
		name         string
		point, other Source
		holeEnd      int64 // blocks before this one may be skipped
		want         []int64
		batches      int
	}{
		{"equal", volume(size, 1, 20), volume(size, 1, 20), 0, nil, 6},
		{"different", volume(size, 1, 3, 4), volume(size, 1, 20), 0, []int64{3, 4, 20}, 6},
		{"grown", volume(5*block+512, 5), volume(size, 5, 6), 0, []int64{6}, 6},
		{"common hole", volume(size, 18), volume(size, 19), 18, []int64{18, 19}, 2},
		{"point damaged", damagedAt(volume(size), 4), volume(size), 0, []int64{4, 5, 6, 7}, 6},
		{"other damaged", volume(size, 5), damagedAt(volume(size, 5), 4), 0, []int64{4, 5, 6, 7}, 6},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []int64
			var done int64
			batches := 0
			comparison := Comparison{Point: c.point, Other: c.other, BatchBlocks: 4,
				Visit: func(first int64, point, other []leaf.Leaf) error {
					batches++
					for at, run := range Runs(point, other) {
						for i := range int64(len(run)) {
							got = append(got, first+at+i)
						}
					}
					return nil
				},
				Skip:     func(off, _ int64) int64 { return max(0, c.holeEnd-off/block) },
				Progress: func(n int64) { done += n },
			}
			if err := comparison.Run(t.Context(), 0, size); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(got, c.want) || batches != c.batches || done != size {
				t.Errorf("blocks %v differ after %d batches and %d bytes, want %v, %d and %d", got, batches, done, c.want, c.batches, size)
			}
		})
	}
}

func TestRunsSplitAtZeroesAndAtTheLimit(t *testing.T) {
	want := append(slices.Repeat([]leaf.Leaf{1}, 300), 0, 0, 2, 1)
	var got [][2]int64
	for at, run := range Runs(want, slices.Repeat([]leaf.Leaf{2}, len(want))) {
		got = append(got, [2]int64{at, int64(len(run))})
	}
	if want := [][2]int64{{0, 256}, {256, 44}, {300, 2}, {303, 1}}; !slices.Equal(got, want) {
		t.Errorf("runs %v, want %v", got, want)
	}
}
