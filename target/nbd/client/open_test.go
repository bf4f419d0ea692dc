package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/weirstor/weir/target/memory"
)

func TestParseURI(t *testing.T) {
	for uri, want := range map[string]Place{
		"nbd://host/a":      {Network: "tcp", Address: "host:10809", Export: "a"},
		"nbd://host":        {Network: "tcp", Address: "host:10809"},
		"nbd://[::1]:7/a/b": {Network: "tcp", Address: "[::1]:7", Export: "a/b"},
		"nbds://host/a%20b?tls-certificates=/etc/pki": {
			Network: "tcp",
			Address: "host:10809",
			Export:  "a b",
			TLS:     true,
			Certs:   "/etc/pki",
		},
		"nbd+unix:///a?socket=/run/s": {Network: "unix", Address: "/run/s", Export: "a"},
	} {
		if got, err := ParseURI(uri); err != nil || got != want {
			t.Errorf("%s: %+v, %v, want %+v", uri, got, err, want)
		}
	}

	for _, uri := range []string{"", "host", "nbd:host:1", "http://host/a", "nbd:///a", "nbd+unix:///a", "nbd://h/a?socket=/s", "nbd://u:p@h/a",
		"nbd://h/a?tls-certificates=/x", "nbds://h/a?tls-psk-file=/x", "nbd://h/a#b", "nbd://%zz"} {
		if got, err := ParseURI(uri); !errors.Is(err, ErrURI) {
			t.Errorf("%s: %+v, %v", uri, got, err)
		}
	}
}

// This module's server sends structured replies and reports where the data is.
func TestOpen(t *testing.T) {
	const size = 4 << 20
	d := memory.New(size, 512)
	want := make([]byte, size)
	for range 8 {
		off := rand.IntN(size - 9000)
		p := bytes.Repeat([]byte{byte(off) | 1}, 9000)
		copy(want[off:], p)
		if err := d.WriteAt(p, int64(off), false); err != nil {
			t.Fatal(err)
		}
	}

	addr := serve(t, exports{"v": d})
	c, err := Open(context.Background(), Place{Network: "tcp", Address: addr, Export: "v"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	got := make([]byte, size)
	for off := 0; off < size; off += 1 << 20 {
		if err := c.ReadAt(got[off:off+1<<20], int64(off)); err != nil {
			t.Fatal(err)
		}
	}

	if !bytes.Equal(got, want) {
		t.Error("content differs")
	}

	for off := int64(0); off < size; {
		list, err := c.BlockStatus(off, size-off)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			if e.Flags&ExtentZero != 0 && !bytes.Equal(want[off:off+e.Len], make([]byte, e.Len)) {
				t.Errorf("[%d, %d) is said to be zero", off, off+e.Len)
			}
			off += e.Len
		}
	}

	if err := c.ReadAt(got[:512], size); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("beyond the end: %v", err)
	}
	if err := c.WriteAt(want[:512], 0, true); err != nil {
		t.Error(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := Open(ctx, Place{Network: "tcp", Address: addr, Export: "v"}); err == nil {
		t.Error("a context that has ended connects")
	}
}

// chunk is one chunk of a structured reply to request 1.
func chunk(flags, typ uint16, payload ...byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, magicStructured)
	b = binary.BigEndian.AppendUint16(b, flags)
	b = binary.BigEndian.AppendUint16(b, typ)
	b = binary.BigEndian.AppendUint64(b, 1)
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	return append(b, payload...)
}

func be64(n uint64, more ...byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, n), more...)
}

// readFrom makes a client read 4 bytes at offset 8 from a server that sends answer.
func readFrom(answer []byte) ([]byte, error) {
	conn, server := net.Pipe()
	c := &Client{conn: conn, joined: make(chan struct{}), hasAllocation: true}
	c.mu.pending = map[uint64]*call{}
	go c.receive()

	var wg sync.WaitGroup
	wg.Go(func() {
		_, _ = io.ReadFull(server, make([]byte, 28))
		_, _ = server.Write(answer)
		_ = server.Close()
	})

	p := []byte{9, 9, 9, 9}
	err := c.ReadAt(p, 8)
	_ = c.Close()
	wg.Wait()
	return p, err
}

// Chunks may come in any order. An incomplete or excessive reply is an error.
func TestChunks(t *testing.T) {
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	hole := func(flags uint16, off uint64, n byte) []byte {
		return chunk(flags, chunkHole, be64(off, 0, 0, 0, n)...)
	}

	for name, tc := range map[string]struct {
		answer []byte
		want   []byte // nil: an error
		err    error
	}{
		"whole":          {answer: chunk(1, chunkData, be64(8, 1, 2, 3, 4)...), want: []byte{1, 2, 3, 4}},
		"out of order":   {answer: join(chunk(0, chunkData, be64(10, 3, 4)...), hole(1, 8, 2)), want: []byte{0, 0, 3, 4}},
		"end apart":      {answer: join(hole(0, 8, 4), chunk(1, chunkNone)), want: []byte{0, 0, 0, 0}},
		"part":           {answer: chunk(1, chunkData, be64(8, 1, 2, 3)...), err: io.ErrUnexpectedEOF},
		"none":           {answer: chunk(1, chunkNone), err: io.ErrUnexpectedEOF},
		"twice":          {answer: join(chunk(0, chunkData, be64(8, 1, 2)...), chunk(1, chunkData, be64(8, 1, 2)...)), err: ErrDisconnected},
		"before":         {answer: chunk(1, chunkData, be64(7, 1, 2, 3, 4)...), err: ErrDisconnected},
		"behind":         {answer: chunk(1, chunkData, be64(8, 1, 2, 3, 4, 5)...), err: ErrDisconnected},
		"far":            {answer: hole(1, 1<<63, 4), err: ErrDisconnected},
		"no data":        {answer: chunk(1, chunkData, be64(8)...), err: ErrDisconnected},
		"status":         {answer: chunk(1, chunkBlockStatus, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0), err: ErrDisconnected},
		"error":          {answer: join(chunk(0, chunkData, be64(8, 1, 2, 3, 4)...), chunk(1, chunkError|1, 0, 0, 0, 5, 0, 2, 'n', 'o')), err: syscall.EIO},
		"error, no text": {answer: chunk(1, chunkError|2, 0, 0, 0, 5, 0, 0), err: syscall.EIO},
		"error of none":  {answer: chunk(1, chunkError|1, 0, 0, 0, 0, 0, 0), err: ErrDisconnected},
		"unknown":        {answer: chunk(1, 77), err: ErrDisconnected},
		"cut off":        {answer: chunk(1, chunkData, be64(8, 1, 2, 3, 4)...)[:25], err: ErrDisconnected},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := readFrom(tc.answer)
			if !errors.Is(err, tc.err) || tc.err == nil && err != nil {
				t.Errorf("%v, want %v", err, tc.err)
			}
			if tc.want != nil && !bytes.Equal(got, tc.want) {
				t.Errorf("%v, want %v", got, tc.want)
			}
		})
	}
}

// FuzzChunks checks that for any server response a read ends, and succeeds only if the reply is
// complete.
func FuzzChunks(f *testing.F) {
	f.Add(chunk(1, chunkData, be64(8, 1, 2, 3, 4)...))
	f.Add(append(chunk(0, chunkHole, be64(8, 0, 0, 0, 2)...), chunk(1, chunkData, be64(10, 1, 2)...)...))
	f.Add(chunk(1, chunkError|1, 0, 0, 0, 5, 0, 2, 'n', 'o'))
	f.Add([]byte{0x67, 0x44, 0x66, 0x98, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4})
	f.Fuzz(func(t *testing.T, answer []byte) {
		if _, err := readFrom(answer); err == nil && len(answer) < 20 {
			t.Errorf("%d bytes are an answer", len(answer))
		}
	})
}

// No reply can exhaust the client's memory or time.
func TestAnswersAreBounded(t *testing.T) {
	p := &call{read: make([]byte, 1<<20)}
	for i := range partsMax {
		if _, err := p.part(uint64(i), 1); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := p.part(partsMax, 1); err == nil {
		t.Error("a read was answered in too many parts")
	}

	p = &call{chunks: chunkOf{status: true, extents: make([]Extent, extentsMax-1)}}
	one := []byte{0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0}
	if err := p.takeExtents(bytes.NewReader(one), 1, 0); err != nil {
		t.Error(err)
	}
	if err := p.takeExtents(bytes.NewReader(one), 1, 0); err == nil {
		t.Error("too many extents were taken over several chunks")
	}
}
