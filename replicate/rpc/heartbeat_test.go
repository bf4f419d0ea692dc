package rpc

import (
	"bytes"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// trickle is the node's end of a connection through which a request arrives slowly.
type trickle struct {
	net.Conn
	bytesPerSecond int
	replies        bytes.Buffer
}

func (c *trickle) Read([]byte) (int, error) {
	time.Sleep(time.Second)
	return c.bytesPerSecond, nil
}

func (c *trickle) Write(p []byte) (int, error) { return c.replies.Write(p) }

// A relay has acknowledged the whole pack, so the gateway sees only what the node sends.
func TestTunnelOnASlowLineIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := &trickle{bytesPerSecond: 256_000 / 8}
		node, buffer := WithHeartbeat(line), make([]byte, line.bytesPerSecond)

		var gateway liveness
		for received := 0; received < 8<<20; {
			for range livenessInterval / time.Second {
				n, _ := node.Read(buffer) // never fails
				received += n
			}

			info := unix.TCPInfo{Bytes_received: uint64(line.replies.Len())}
			if !gateway.alive(&info, 0) || gateway.quiet >= silenceReported {
				t.Fatalf("the node counts as unreachable after it has received %d bytes", received)
			}
		}

		if n := line.replies.Len(); n > 1<<10 {
			t.Errorf("the node has sent %d bytes", n)
		}
	})
}

func TestHeartbeatSplitsNoFrame(t *testing.T) {
	headers := []byte{0, 0, 2, frameHeaders, 0, 0, 0, 0, 1, 'h', 'h'}
	continuation := []byte{0, 0, 1, frameContinuation, flagEndHeaders, 0, 0, 0, 1, 'c'}
	data := append([]byte{0, 1, 4, 0, 0, 0, 0, 0, 1}, bytes.Repeat([]byte{frameHeaders}, 260)...)
	empty := []byte{0, 0, 0, 0, 1, 0, 0, 0, 1}
	stream := slices.Concat(headers, continuation, data, empty)
	block := len(headers) + len(continuation)
	boundaries := []int{0, block, block + len(data), len(stream)}

	synctest.Test(t, func(t *testing.T) {
		for cut := range len(stream) + 1 {
			line := &trickle{bytesPerSecond: progressBytes}
			node := WithHeartbeat(line)
			_, _ = node.Write(stream[:cut/2]) // none of these calls fails
			_, _ = node.Write(stream[cut/2 : cut])
			for range heartbeatAfter/time.Second + 1 {
				_, _ = node.Read(nil)
			}

			want := stream[:cut]
			if slices.Contains(boundaries, cut) {
				want = slices.Concat(want, pingFrame[:])
			}
			if got := line.replies.Bytes(); !bytes.Equal(got, want) {
				t.Errorf("after %d bytes of the stream, the node sends %x", cut, got[cut:])
			}
		}
	})
}
