package cloud

import (
	"testing"
	"time"
)

func TestPauseBetweenManifestsIsBounded(t *testing.T) {
	w := &ManifestWriter{objects: &Objects{uploadAfter: time.Minute}}
	for _, c := range []struct {
		took   time.Duration
		failed bool
		want   time.Duration
	}{
		{3 * time.Second, false, 5 * time.Minute},
		{3 * time.Second, true, 30 * time.Second},
		{5 * time.Minute, false, time.Hour},
		{time.Hour, true, time.Hour},
	} {
		if got := w.pauseAfter(c.took, c.failed); got != c.want {
			t.Errorf("after %v (failed: %v): got %v, want %v", c.took, c.failed, got, c.want)
		}
	}
}
