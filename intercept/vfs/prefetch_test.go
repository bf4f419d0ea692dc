package vfs

import (
	"testing"
	"time"
)

func TestMissDetector(t *testing.T) {
	const cached, ssd, network = 5 * time.Microsecond, 100 * time.Microsecond, time.Millisecond
	var d MissDetector
	for i, read := range []struct {
		took time.Duration
		want bool
	}{{ssd, false}, {cached, false}, {ssd, false}, {ssd, true}, {ssd, true}, {cached, false}, {network, true}} {
		if got := d.Missed(4096, read.took); got != read.want {
			t.Errorf("read %d took %v: %v, want %v", i, read.took, got, read.want)
		}
	}
}
