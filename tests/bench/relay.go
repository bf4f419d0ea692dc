package main

import (
	"io"
	"net"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// relayBuffer is the most that a relay reads at once.
const relayBuffer = 1 << 20

// startRelay connects the first client of l to the server at addr. The client's bytes pass through forward, and the replies are
// unchanged. An error closes both connections, so the client reports it. stop waits until one of the two has disconnected.
func startRelay(l net.Listener, addr string, forward func(to io.Writer, from io.Reader) error) (stop func()) {
	var running sync.WaitGroup
	running.Go(func() {
		client, err := l.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		server, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		defer server.Close()
		running.Go(func() {
			defer client.Close()
			_, _ = io.Copy(client, server)
		})
		_ = forward(server, client)
	})
	return func() {
		_ = l.Close()
		running.Wait()
	}
}

// compressStream writes one zstd stream at the default level. It flushes after each read, because the sender may wait for a reply.
func compressStream(to io.Writer, from io.Reader) error {
	encoder, err := zstd.NewWriter(to, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	buf := make([]byte, relayBuffer)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return err
		}
		if _, err := encoder.Write(buf[:n]); err != nil {
			return err
		}
		if err := encoder.Flush(); err != nil {
			return err
		}
	}
}

func decompressStream(to io.Writer, from io.Reader) error {
	decoder, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer decoder.Close()
	_, err = decoder.WriteTo(to)
	return err
}
