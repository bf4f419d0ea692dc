package hypervisor

import (
	"bytes"
	"context"
	"image/color"
	"image/png"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/digitalocean/go-libvirt"
)

const twoPixels = "P6\n2 1\n255\n\n \t\x01\x02\x03" // the first pixel's bytes are white space

func TestToPNG(t *testing.T) {
	file, err := toPNG([]byte(twoPixels))
	if err != nil {
		t.Fatal(err)
	}
	screen, err := png.Decode(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	if a, b := screen.At(0, 0), screen.At(1, 0); a != (color.RGBA{'\n', ' ', '\t', 255}) || b != (color.RGBA{1, 2, 3, 255}) {
		t.Errorf("pixels %v and %v", a, b)
	}
	if same, err := toPNG(file); err != nil || !bytes.Equal(same, file) {
		t.Errorf("a PNG file was not accepted as it is: %v", err)
	}
	for _, truncated := range [][]byte{nil, file[:len(file)-1], []byte(twoPixels[:len(twoPixels)-1])} {
		if _, err := toPNG(truncated); err == nil {
			t.Errorf("%q was accepted", truncated)
		}
	}
}

func TestScreenshotIsRetriedUnlessLibvirtRefuses(t *testing.T) {
	for first, retried := range map[error]bool{errNoImage: true, io.EOF: true, libvirt.Error{Message: "no screen"}: false} {
		calls := 0
		_, err := retryScreenshot(t.Context(), func(context.Context) ([]byte, error) {
			if calls++; calls == 1 {
				return nil, first
			}
			return []byte("image"), nil
		})
		if (err == nil) != retried || calls > 2 {
			t.Errorf("after %q: %d calls, error %v", first, calls, err)
		}
	}
}

func FuzzToPNG(f *testing.F) {
	f.Add([]byte(twoPixels))
	f.Fuzz(func(t *testing.T, data []byte) {
		if file, err := toPNG(data); err == nil && !bytes.HasPrefix(file, []byte("\x89PNG")) {
			t.Errorf("the result is %q", file)
		}
	})
}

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
