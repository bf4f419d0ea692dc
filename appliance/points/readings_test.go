package points

import (
	"testing"
	"time"
)

// A point stays pinned while it is being read, and is released on timeout or when the reader is
// closed.
func TestReadingExpires(t *testing.T) {
	var x readings
	pins := 0
	get := func() *reading {
		r, err := x.get("key", func() (*reading, error) {
			pins++
			return &reading{release: func() { pins-- }}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}

	for range 2 {
		get()
		if x.end("key"); pins != 1 {
			t.Errorf("%d pins before the time is up", pins)
		}
	}

	get().until.Store(time.Now().UnixNano())
	if x.end("key"); pins != 0 {
		t.Errorf("%d pins after the time is up", pins)
	}

	timer := get().timer
	if err := x.close(); err != nil || pins != 0 || timer.Stop() {
		t.Errorf("close: %v, with %d pins left, or a timer still runs", err, pins)
	}
}
