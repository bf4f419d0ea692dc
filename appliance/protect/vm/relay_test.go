package vm

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// libvirt stops QEMU's NBD server while the round connects to the next export. QEMU must keep
// serving the guest.
//
//weir:full-only
func TestJobAbortedDuringHandshake(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t)})
	r.round("hda", "hdb")
	for i := range byte(20) {
		r.write(0, int64(i)<<20, 4096, i+1)
		r.write(1, int64(i)<<20, 4096, i+1)
		r.during = func() { r.Libvirt.Virsh(t, "domjobabort", r.Name) }
		r.fails("backup job ended")
		r.checkNoBackup()
		r.round()
	}
}

// The relay accepts replies while its client does not read, and keeps them intact although it
// reuses its buffers.
func TestRelayQueuesReplies(t *testing.T) {
	client, clientEnd := net.Pipe()
	server, serverEnd := net.Pipe()
	var running sync.WaitGroup
	defer running.Wait()
	defer server.Close()

	running.Go(func() { relayConnection(t.Context(), clientEnd, serverEnd) })

	want, got := make([]byte, 900_001), make([]byte, 900_001)
	for range 4 {
		_, _ = rand.Read(want) // never fails
		for reply := range slices.Chunk(want, 100_000) {
			if _, err := server.Write(reply); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the replies differ: %v", err)
		}
	}
}
