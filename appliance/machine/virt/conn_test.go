package virt_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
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
