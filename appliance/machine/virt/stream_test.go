package virt

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/digitalocean/go-libvirt/socket"
)

func packet(procedure, kind, serial, status uint32, body string) (b []byte) {
	for _, word := range []uint32{uint32(packetHeader + len(body)), remoteProgram, 1, procedure, kind, serial, status} {
		b = binary.BigEndian.AppendUint32(b, word)
	}
	return append(b, body...)
}

// filtered returns what the client reads when the daemon sends these bytes and then closes the
// connection.
func filtered(sent []byte) ([]byte, error) {
	client, daemon := net.Pipe()
	defer client.Close()
	go func() {
		daemon.Write(sent)
		daemon.Close()
	}()
	return io.ReadAll(newStreamFilter(client))
}

func TestScreenshotPacketsReachTheClientInOrder(t *testing.T) {
	var (
		reply   = packet(screenshotProcedure, socket.Reply, 5, socket.StatusOK, "type")
		refusal = packet(screenshotProcedure, socket.Reply, 5, socket.StatusError, "no screen")
		first   = packet(screenshotProcedure, socket.Stream, 5, socket.StatusContinue, "first")
		second  = packet(screenshotProcedure, socket.Stream, 5, socket.StatusContinue, "second")
		end     = packet(screenshotProcedure, socket.Stream, 5, socket.StatusContinue, "")
		failure = packet(screenshotProcedure, socket.Stream, 5, socket.StatusError, "failed")
		another = packet(screenshotProcedure, socket.Reply, 6, socket.StatusOK, "another screenshot")
		lookup  = packet(23, socket.Reply, 7, socket.StatusOK, "another call")
	)

	whole := [][]byte{reply, first, second, end}
	for name, c := range map[string]struct{ sent, want [][]byte }{
		"in order":              {whole, whole},
		"data before the reply": {[][]byte{first, reply, second, end}, whole},
		"reply before the end":  {[][]byte{first, second, reply, end}, whole},
		"reply after the end":   {[][]byte{first, second, end, end, reply}, whole},
		"packets after the end": {[][]byte{reply, first, second, end, end, failure}, whole},
		"failed stream":         {[][]byte{first, failure, reply, end}, [][]byte{reply, first, failure}},
		"refused call":          {[][]byte{first, refusal, end}, [][]byte{refusal}},
		"other calls":           {[][]byte{first, another, lookup, reply, end}, [][]byte{another, lookup, reply, first, end}},
	} {
		got, err := filtered(slices.Concat(c.sent...))
		if want := slices.Concat(c.want...); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: read %q (%v), want %q", name, got, err, want)
		}
	}
}

func TestPacketWithInvalidLengthIsRefused(t *testing.T) {
	for _, length := range []uint32{0, packetHeader - 1, maxPacket + 1} {
		if got, err := filtered(binary.BigEndian.AppendUint32(nil, length)); err == nil || len(got) > 0 {
			t.Errorf("length %d: read %q (%v), want an error", length, got, err)
		}
	}
}

func FuzzStreamFilter(f *testing.F) {
	f.Add(slices.Concat(packet(screenshotProcedure, socket.Stream, 5, socket.StatusContinue, "data"), packet(screenshotProcedure, socket.Reply, 5, socket.StatusOK, "")))
	f.Fuzz(func(t *testing.T, sent []byte) {
		got, _ := filtered(sent)
		if again, err := filtered(got); err != nil || !bytes.Equal(again, got) || len(got) > len(sent) {
			t.Errorf("%q became %q, and then %q (%v)", sent, got, again, err)
		}
	})
}
