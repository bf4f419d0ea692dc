package operator

import (
	"context"
	"slices"
	"testing"
)

// shrink removes ever smaller runs of steps from a failing sequence, for as long as it still fails
// and ctx has not ended. replay returns the steps up to the failure, or nil if there is none.
func shrink[Step any](ctx context.Context, steps []Step, replay func([]Step) []Step) []Step {
	for n := len(steps) / 2; n > 0; n /= 2 {
		for end := len(steps) - 1; end > 0 && ctx.Err() == nil; end -= n { // the last step is the one that fails
			if shorter := replay(slices.Delete(slices.Clone(steps), max(end-n, 0), end)); shorter != nil {
				steps, end = shorter, min(end, len(shorter)-1+n)
			}
		}
	}
	return steps
}

func TestShrink(t *testing.T) {
	var steps []int
	for i := range 100 {
		steps = append(steps, i)
	}

	want := []int{0, 41, 42, 99}
	got := shrink(t.Context(), steps, func(part []int) []int {
		if slices.ContainsFunc(want, func(needed int) bool { return !slices.Contains(part, needed) }) {
			return nil
		}
		return part
	})
	if !slices.Equal(got, want) {
		t.Errorf("shrunk to %v, want %v", got, want)
	}
}
