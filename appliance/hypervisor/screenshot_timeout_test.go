package hypervisor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// An attempt that ignores its context is abandoned, and the next one delivers the screenshot.
func TestStuckScreenshotIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan struct{})
		defer close(stuck)
		var attempts atomic.Int32
		file, err := retryScreenshot(t.Context(), func(context.Context) ([]byte, error) {
			if attempts.Add(1) == 1 {
				<-stuck
				return nil, errNoImage
			}
			return []byte("image"), nil
		})
		if err != nil || string(file) != "image" {
			t.Errorf("got %q, %v", file, err)
		}
	})
}
