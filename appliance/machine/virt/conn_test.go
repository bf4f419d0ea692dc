package virt_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

func TestContextEndsCallToSilentDaemon(t *testing.T) {
	path := filepath.Join(virttest.Dir(t), "sock")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		conn.Read(make([]byte, 1))
		cancel()
		<-t.Context().Done()
	}()

	if _, err := virt.Connect(ctx, "qemu+unix:///session?socket="+path); !errors.Is(err, context.Canceled) {
		t.Fatalf("Connect returned %v, want the context's error", err)
	}
}

// acceptAndHangUp answers the two calls that open a connection, and closes it.
func acceptAndHangUp(conn net.Conn) {
	defer conn.Close()
	for range 2 {
		var header [7]uint32 // the length, program, version, procedure, type, serial number and status
		if binary.Read(conn, binary.BigEndian, &header) != nil {
			return
		}
		io.CopyN(io.Discard, conn, int64(header[0])-28)

		// The body of the first reply is an empty list of authentication methods.
		header[0], header[4] = 32, socket.Reply
		binary.Write(conn, binary.BigEndian, append(header[:], 0))
	}
}

func TestDaemonEndsAsTheConnectionOpens(t *testing.T) {
	path := filepath.Join(virttest.Dir(t), "sock")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			acceptAndHangUp(conn)
		}
	}()

	for range 1000 {
		err := virt.Call(t.Context(), "qemu+unix:///session?socket="+path, func(l *libvirt.Libvirt) error {
			testenv.Until(t, "the client has noticed the end", func() bool { return !l.IsConnected() })
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestLostConnectionIsNamed(t *testing.T) {
	conn := virttest.Start(t).Connect(t)
	err := conn.Do(t.Context(), func(l *libvirt.Libvirt) error {
		conn.Close() // as after a call that has timed out
		<-l.Disconnected()
		_, err := l.DomainLookupByName("missing")
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "the connection to libvirt was lost") {
		t.Fatalf("a call on a closed connection returns %v", err)
	}
}

func TestHasCode(t *testing.T) {
	err := virttest.Start(t).Connect(t).Do(t.Context(), func(l *libvirt.Libvirt) error {
		_, err := l.DomainLookupByName("missing")
		return err
	})
	if !virt.HasCode(err, libvirt.ErrNoDomain) || virt.HasCode(err, libvirt.ErrNoNetwork) {
		t.Fatalf("got %#v, want an error with the code for a missing domain", err)
	}
}
