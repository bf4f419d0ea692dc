package disk

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
)

// stuck is a device whose reads block until gate opens, like an NBD server that hangs or has hung
// storage.
type stuck struct {
	target.Device
	asked chan struct{} // buffers one
	gate  chan struct{}
}

func (s *stuck) ReadAt(p []byte, off int64) error {
	select {
	case s.asked <- struct{}{}:
	default:
	}
	<-s.gate
	return s.Device.ReadAt(p, off)
}

func (s *stuck) Export(string) (target.Device, nbd.ExportInfo, error) {
	return s, nbd.ExportInfo{Name: "v"}, nil
}

func (s *stuck) List() []nbd.ExportInfo { return nil }

// exportDisk returns a disk on an NBD server.
func exportDisk(t *testing.T, h *history, l net.Listener) *Disk {
	t.Helper()
	d, err := New(Spec{
		ID:     ident.NewUUID(),
		Group:  h.group,
		Volume: h.volume,
		Kind:   NBD,
		Place:  "nbd://" + l.Addr().String() + "/v",
	},
		Options{Dir: "/disks", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// A disk whose server never answers a request can be released by cancelling its context, or by
// Close alone.
func TestHungServer(t *testing.T) {
	for name, end := range map[string]func(cancel func(), d *Disk){
		"context": func(cancel func(), _ *Disk) { cancel() },
		"close":   func(_ func(), d *Disk) { _ = d.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			dev := &stuck{memory.New(8<<20, 512), make(chan struct{}, 1), make(chan struct{})}
			l := listen(t)
			s := nbd.NewServer(dev, nbd.Options{})
			var serving sync.WaitGroup
			serving.Go(func() { _ = s.Serve(l) })
			h := newHistory(1)
			h.add(h.mutated(make([]byte, 200<<10), false))
			d := exportDisk(t, h, l)
			ctx, cancel := context.WithCancel(t.Context())
			followed := make(chan error, 1)
			go func() { followed <- d.Follow(ctx, h) }()
			<-dev.asked
			end(cancel, d)

			if err := <-followed; err == nil {
				t.Error("a disk that never answered has followed")
			}
			if err := d.Close(); err != nil {
				t.Error(err)
			}

			cancel()
			close(dev.gate)
			_ = s.Close()
			serving.Wait()
		})
	}
}

// A disk can also be released if its server accepts the connection and then stays silent.
func TestSilentServer(t *testing.T) {
	l := listen(t)
	accepted := make(chan struct{})
	var serving sync.WaitGroup
	serving.Go(func() {
		conn, err := l.Accept()
		close(accepted)
		if err == nil {
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	})

	h := newHistory(1)
	h.add(make([]byte, 4096))
	d := exportDisk(t, h, l)
	followed := make(chan error, 1)
	go func() { followed <- d.Follow(t.Context(), h) }()
	<-accepted

	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if err := <-followed; err == nil {
		t.Error("a disk that never answered has followed")
	}

	_ = l.Close()
	serving.Wait()
}
