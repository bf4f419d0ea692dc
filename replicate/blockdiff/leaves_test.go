package blockdiff

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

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
