package vm

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLongJobsLeaveSlotsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long, all := make(chan struct{}, 1), make(chan struct{}, 2)
		try := func(want bool, pools ...chan struct{}) func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := takeSlots(ctx, pools...)
			if (err == nil) != want {
				t.Fatalf("the error is %v, want a slot: %v", err, want)
			}
			return release
		}
		endLong := try(true, long, all)
		try(false, long, all)
		endShort := try(true, all)
		endLong()
		try(true, all)
		try(false, long, all) // it must give back its first slot
		endShort()
		try(true, long, all)
	})
}
