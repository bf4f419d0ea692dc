package vm

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLongJobsLeaveSlotsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long, all := &turnQueue{free: 1}, make(chan struct{}, 2)
		try := func(want, isLong bool) (release func()) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			var err error
			if release = func() {}; isLong {
				release, err = long.take(ctx, 0, func() {})
			}
			if err == nil {
				release, err = takeSlot(ctx, all, release)
			}
			if (err == nil) != want {
				t.Fatalf("the error is %v, want a slot: %v", err, want)
			}
			return release
		}

		endLong := try(true, true)
		try(false, true)
		endShort := try(true, false)
		endLong()
		try(true, false)
		try(false, true) // it must give back its first slot
		endShort()
		try(true, true)
	})
}

func TestSmallMachinesGoFirstWithoutStarvingALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q turnQueue
		var order []int64
		var rounds sync.WaitGroup
		passed := map[int64]int{}
		for _, left := range []int64{900, 5, 3, 800, 1, 4, 2} {
			rounds.Go(func() {
				if release, err := q.take(t.Context(), left, func() { passed[left]++ }); err == nil {
					order = append(order, left)
					release()
				}
			})
			synctest.Wait()
		}

		q.release()
		rounds.Wait()
		if want := []int64{1, 2, 3, 900, 4, 5, 800}; !slices.Equal(order, want) || passed[800] != len(want) {
			t.Errorf("the order is %v, want %v; the waits are %v", order, want, passed)
		}
	})
}
