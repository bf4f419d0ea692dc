package nbd

import (
	"sync/atomic"
	"testing"
)

// Each reply passes BeforeReply after its data was read, whether the connection's reader or a
// worker sends it.
func TestBeforeReplyFollowsTheRead(t *testing.T) {
	dev := newProbe(64<<20, 512)
	var checked atomic.Int64 // the number of reads at the latest call
	_, addr := startServer(t, shelf{"v": dev}, Options{BeforeReply: func() { checked.Store(int64(dev.count("read"))) }})
	c := attach(t, addr, "v", simple)
	for _, n := range []int{512, 4 << 20, 4096} {
		c.mustWrite(0, pattern(1, n))
		c.mustRead(0, pattern(1, n))
		if got, want := checked.Load(), int64(dev.count("read")); got != want || want == 0 {
			t.Errorf("read of %d bytes: BeforeReply has followed %d of %d reads", n, got, want)
		}
	}
}
