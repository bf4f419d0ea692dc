package gc

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Jobs run together up to the limit, but no pack is rewritten while a job may add references to it.
func TestClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClaims(2)
		var begun atomic.Int32
		begin := func(no uint32, want int32) {
			t.Helper()
			go func() {
				c.begin(no)
				begun.Add(1)
			}()
			if synctest.Wait(); begun.Load() != want {
				t.Errorf("with pack %d, %d jobs have begun, want %d", no, begun.Load(), want)
			}
		}

		begin(1, 1)
		if !c.share(2) || c.share(1) {
			t.Error("want only the pack that is not being rewritten to be shared")
		}

		begin(2, 1)
		begin(3, 2)
		begin(4, 2)
		c.end(1, []uint32{2})
		c.end(3, nil)
	})
}
