package main

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// slowVolume is a replayTarget that applies each request after a random delay.
type slowVolume struct {
	mu             sync.Mutex
	content        []byte
	inFlight, most int
	flushed        bool
}

func (v *slowVolume) WriteAt(p []byte, off int64, _ bool) error {
	v.mu.Lock()
	v.inFlight++
	v.most = max(v.most, v.inFlight)
	v.mu.Unlock()

	time.Sleep(time.Microsecond + rand.N(time.Millisecond))
	v.mu.Lock()
	defer v.mu.Unlock()

	v.inFlight--
	v.flushed = false
	if off+int64(len(p)) > int64(len(v.content)) {
		return io.ErrShortWrite
	}

	copy(v.content[off:], p)
	return nil
}

func (v *slowVolume) WriteZeroes(off, n int64, fua, _ bool) error {
	return v.WriteAt(make([]byte, n), off, fua)
}

func (v *slowVolume) Flush() error {
	v.flushed = true
	return nil
}

func TestReplayKeepsTheOrderOfOverlappingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(1, 1))
		want := make([]byte, 1<<16)
		var writes []recordedWrite
		for i := range 5000 {
			w := recordedWrite{off: rnd.Int64N(int64(len(want)) - 64), length: 1 + rnd.Int64N(64)}
			clear(want[w.off:][:w.length])
			if i%10 != 0 {
				w.data = bytes.Repeat([]byte{byte(i)}, int(w.length))
				copy(want[w.off:], w.data)
			}
			writes = append(writes, w)
		}

		v := &slowVolume{content: make([]byte, len(want))}
		if err := replay(t.Context(), v, writes); err != nil {
			t.Fatal(err)
		}
		if equal := bytes.Equal(v.content, want); !equal || v.most != replayDepth || !v.flushed {
			t.Errorf("content equal: %t, flushed: %t, at most %d writes in flight", equal, v.flushed, v.most)
		}
		if err := replay(t.Context(), new(slowVolume), writes); !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("a replay whose writes fail: %v", err)
		}
	})
}

// The replay of a recording of QEMU's requests gives the content of the server that received them.
func TestRecordingOfARealClient(t *testing.T) {
	testenv.Need(t, "nbdkit", "qemu-io")
	const size = 1 << 20
	path := filepath.Join(t.TempDir(), "disk.raw")
	if err := createSparse(path, size); err != nil {
		t.Fatal(err)
	}

	server, err := startForeign(t.Context(), "nbdkit", func(port string) []string { return nbdkit(port, "file", path) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.stop() }()

	var stream []byte
	err = withRecording(server.addr, func(addr string, requests *os.File) error {
		_, err := harness.Run(t.Context(), "qemu-io", "-f", "raw", "-c", "write -P 1 0 64k", "-c", "read 0 4k", "-c", "write -z 8k 4k",
			"-c", "flush", "-c", "write -P 2 60k 8k", "nbd://"+addr+"/v")
		if err != nil {
			return err
		}
		stream, err = io.ReadAll(io.NewSectionReader(requests, 0, size))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	writes, err := parseRecording(stream)
	if err != nil || len(writes) != 3 {
		t.Fatalf("%d writes, want 3 (%v)", len(writes), err)
	}

	v := &slowVolume{content: make([]byte, size)}
	want, err := os.ReadFile(path)
	if err := errors.Join(err, replay(t.Context(), v, writes)); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(v.content, want) {
		t.Error("the replay differs from nbdkit's file")
	}

	for _, length := range []int{2, nbdClientFlagsBytes + nbdOptionBytes/2, len(stream) / 2} {
		if _, err := parseRecording(stream[:length]); err == nil {
			t.Errorf("the first %d bytes of the recording were accepted", length)
		}
	}
}

// A tunnel delivers the client's bytes before the client sends more, and counts what passes between
// its ends.
func TestTunnel(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	tunnel, err := startTunnel(nil, l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer tunnel.stop()

	client, err := net.Dial("tcp", "127.0.0.1:"+tunnel.port)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	send := func(from, to net.Conn, text []byte) {
		t.Helper()
		got := make([]byte, len(text))
		if _, err := from.Write(text); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(to, got); err != nil || !bytes.Equal(got, text) {
			t.Fatalf("the text has not arrived (%v)", err)
		}
	}

	text := bytes.Repeat([]byte("row "), 4096)
	send(client, server, text)
	send(client, server, text)
	compressed := tunnel.bytes.Load()
	send(server, client, text)

	if reply := tunnel.bytes.Load() - compressed; compressed == 0 || compressed > 1000 || reply != int64(len(text)) {
		t.Errorf("%d bytes for two requests, and %d for a reply of %d", compressed, reply, len(text))
	}
	if tunnel.compressor.used() <= 0 || tunnel.decompressor.used() <= 0 {
		t.Errorf("the ends have used %v and %v", tunnel.compressor.used(), tunnel.decompressor.used())
	}
}
