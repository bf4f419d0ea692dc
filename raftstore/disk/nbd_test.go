package disk

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/tests/testenv"
)

// serveQcow2 serves a qcow2 image with qemu-nbd, creating it if size is positive. It returns a
// function that stops the server.
func serveQcow2(t *testing.T, image string, size int, port int) (stop func()) {
	t.Helper()
	if size > 0 {
		if out, err := exec.Command("qemu-img", "create", "-f", "qcow2", image, strconv.Itoa(size)).CombinedOutput(); err != nil {
			t.Fatalf("qemu-img: %v: %s", err, out)
		}
	}

	cmd := exec.Command("qemu-nbd", "-f", "qcow2", "-t", "-b", "127.0.0.1", "-p", strconv.Itoa(port), "-x", "disk", image)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	stop = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}
	t.Cleanup(stop)

	testenv.Eventually(t, "qemu-nbd listens", func() error {
		c, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			return err
		}
		return c.Close()
	})

	return stop
}

func freePort(t *testing.T) int {
	t.Helper()
	return int(netip.MustParseAddrPort(testenv.Address(t)).Port())
}

// TestQcow2 keeps a standby disk served by qemu-nbd up to date across a restart of qemu-nbd. The
// disk is a repair source, attached or not, although the server accepts only one connection.
func TestQcow2(t *testing.T) {
	testenv.Need(t, "qemu-nbd", "qemu-img")
	const size = 1 << 20
	h := newHistory(20)
	image, port := filepath.Join(t.TempDir(), "disk.qcow2"), freePort(t)
	stop := serveQcow2(t, image, size, port)

	d, err := New(Spec{
		ID:     h.group.UUID,
		Group:  h.group,
		Volume: h.volume,
		Kind:   NBD,
		Place:  "nbd://127.0.0.1:" + strconv.Itoa(port) + "/disk",
	}, Options{FS: vfs.NewMem(), Dir: "."})
	if err != nil {
		t.Fatal(err)
	}

	content := make([]byte, size)
	follow := func() error {
		content = h.mutated(content, false)
		h.add(content)
		return d.Follow(t.Context(), h)
	}

	for range 3 {
		if err := follow(); err != nil {
			t.Fatal(err)
		}
	}

	stop()
	if err := follow(); err == nil || d.Status().State != Failed {
		t.Fatalf("followed without a server: %+v", d.Status())
	}

	stop = serveQcow2(t, image, 0, port)
	if err := follow(); err != nil {
		t.Fatal(err)
	}

	r, err := d.Verify(t.Context(), h)
	if err != nil || r.Differing != 0 || !r.StateMatch() || r.Point != h.points[4].point {
		t.Fatalf("report %+v, %v", r, err)
	}

	offers := func(copies []Copy) {
		t.Helper()
		if got := make([]byte, size); !copies[0](got, 0) || !bytes.Equal(got, content) {
			t.Error("the export cannot be read for a repair")
		}
	}

	offers(d.Copies())
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	offers(Left{Kind: NBD, Place: d.spec.Place}.Copies(d.opt.FS, "."))
	stop()
	out, err := exec.Command("qemu-img", "convert", "-O", "raw", image, image+".raw").CombinedOutput()
	if err != nil {
		t.Fatalf("qemu-img: %v: %s", err, out)
	}

	got := readFile(t, image+".raw")
	if !bytes.Equal(got, content) {
		t.Fatal("the image is not the volume")
	}
}

// TestExportTooSmall expects a clear error for an export that is too small for the volume.
func TestExportTooSmall(t *testing.T) {
	testenv.Need(t, "qemu-nbd")
	h := newHistory(21)
	port := freePort(t)
	defer serveQcow2(t, filepath.Join(t.TempDir(), "small.qcow2"), 64<<10, port)()

	d, err := New(Spec{
		ID:     h.group.UUID,
		Group:  h.group,
		Volume: h.volume,
		Kind:   NBD,
		Place:  "nbd://127.0.0.1:" + strconv.Itoa(port) + "/disk",
	}, Options{FS: vfs.NewMem(), Dir: "."})
	if err != nil {
		t.Fatal(err)
	}

	h.add(h.mutated(make([]byte, 1<<20), false))
	if err := d.Follow(t.Context(), h); !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), "65536") {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
