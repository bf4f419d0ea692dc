package rpc

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/tests/testenv"
)

// The bytes that a limit admits are bounded by its rate, a burst, and one write per connection. It
// does not starve writers: the wait that it returns is sufficient.
func TestLimitTakes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Float64Range(64_000, 1e9).Draw(t, "rate")
		var l Limit
		l.Set(rate)

		start := time.Now()
		now, sent := start, 0.0
		for range rapid.IntRange(1, 200).Draw(t, "writes") {
			n := rapid.IntRange(1, limitSlice).Draw(t, "bytes")
			now = now.Add(time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "pause")))
			if d, _ := l.take(n, now); d > 0 {
				now = now.Add(d + time.Microsecond)
				if d, _ := l.take(n, now); d > 0 {
					t.Fatalf("%v more to wait", d)
				}
			}

			sent += float64(n)
			if most := now.Sub(start).Seconds()*rate + limitBurst.Seconds()*rate + limitSlice; sent > most {
				t.Fatalf("%.0f bytes in %v, at most %.0f", sent, now.Sub(start), most)
			}
		}
	})
}

// A waiting write continues when the limit is lifted, and fails when its connection is closed.
func TestLimitChanges(t *testing.T) {
	var traffic Traffic
	traffic.Limit.Set(1)

	pipe := func() (*laneConn, chan error) {
		a, b := net.Pipe()
		t.Cleanup(func() { _ = b.Close() })
		go func() { _, _ = io.Copy(io.Discard, b) }()
		l := &lane{laneKey: traffic.laneFor("", 0), admission: admission{latest: &traffic}}
		c := &laneConn{Conn: a, lane: l, ended: make(chan struct{})}
		done := make(chan error, 1)
		go func() {
			_, err := c.Write(make([]byte, 3*limitSlice))
			done <- err
		}()
		return c, done
	}

	c, done := pipe()
	testenv.Until(t, "the write waits for the limit", func() bool {
		traffic.Limit.mu.Lock()
		defer traffic.Limit.mu.Unlock()
		return !traffic.Limit.heldUntil.IsZero()
	})
	_ = c.Close()

	if err := <-done; !errors.Is(err, net.ErrClosed) {
		t.Errorf("a write on a connection that was closed: %v", err)
	}

	c, done = pipe()
	defer func() { _ = c.Close() }()

	traffic.Limit.Set(0)
	if err := <-done; err != nil || traffic.Sent.Load() != 4*limitSlice {
		t.Errorf("a write whose limit was lifted: %v, %d bytes in all", err, traffic.Sent.Load())
	}
}

// Reads get the limit's rate in the bytes that cross the line, however well they compress, and a
// short read does not wait behind them.
func TestLimitPacesReads(t *testing.T) {
	const rate, seconds = 64_000, 600
	for _, reply := range []int64{readSliceMin, readSliceMin / 10} {
		var l Limit
		l.Set(rate)

		start := time.Now()
		var received int64
		for now := start; now.Sub(start) < seconds*time.Second; {
			if wait, _ := l.takeRead(readSliceMin, now); wait > 0 {
				now = now.Add(wait)
				continue
			}
			if wait, _ := l.takeRead(4096, now); wait > 0 {
				t.Fatalf("a short read waits for %v", wait)
			}
			l.chargeRead(reply-readSliceMin, now)
			received += reply + 4096
		}

		if want := int64(rate * seconds); received < want || received > want+2*readSliceMin {
			t.Errorf("with replies of %d bytes, %d bytes were received, want %d", reply, received, want)
		}
	}
}
