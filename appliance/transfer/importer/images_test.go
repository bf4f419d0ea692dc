package importer

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// sample is a directory with the sparse file disk.img, from which the tests make other files with
// the real tools.
type sample struct {
	dir  string
	disk []byte
}

func newSample(t *testing.T) sample {
	t.Helper()
	s := sample{t.TempDir(), make([]byte, 4<<20)}
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 200 << 10 {
		s.disk[i], s.disk[len(s.disk)-1-i] = byte(r.IntN(16)), byte(r.IntN(16))
	}
	writeMBR(s.disk, len(s.disk))

	if err := os.WriteFile(filepath.Join(s.dir, "disk.img"), s.disk, 0o600); err != nil {
		t.Fatal(err)
	}

	tool(t, "qemu-img", "--version")
	s.sh(t, "fallocate --dig-holes disk.img")
	return s
}

// writeMBR gives a disk one partition that ends at the given byte.
func writeMBR(disk []byte, end int) {
	clear(disk[446:510])
	disk[446+4] = 0x83
	binary.LittleEndian.PutUint32(disk[446+8:], 1)
	binary.LittleEndian.PutUint32(disk[446+12:], uint32(end/512-1))
	disk[510], disk[511] = 0x55, 0xaa
}

func (s sample) sh(t *testing.T, script string) {
	t.Helper()
	tool(t, "sh", "-ec", `cd "$0"; `+script, s.dir)
}

func (s sample) whole(t *testing.T, name string) {
	t.Helper()
	if got, err := brought(t, filepath.Join(s.dir, name)); err != nil || !bytes.Equal(got, s.disk) {
		t.Errorf("%s: %d bytes, %v; want the %d of the disk", name, len(got), err, len(s.disk))
	}
}

func (s sample) refused(t *testing.T, name, says string) {
	t.Helper()
	if _, err := brought(t, filepath.Join(s.dir, name)); err == nil || errors.Is(err, ErrUnresponsive) || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: %v, want an error with %q", name, err, says)
	}
}

// TestImages imports each format that QEMU writes: alone, in a tar archive, compressed, and
// truncated.
//
//weir:extra
func TestImages(t *testing.T) {
	for _, format := range []string{"qcow2", "qcow2 -c", "qcow2 -o preallocation=metadata", "qcow", "qed", "vdi", "parallels", "vhdx -o block_size=1M", "vmdk",
		"vmdk -o subformat=streamOptimized", "vpc -o force_size=on", "vpc -o force_size=on,subformat=fixed"} {
		t.Run(format, func(t *testing.T) {
			s := newSample(t)
			s.sh(t, "qemu-img convert -O "+format+" disk.img x; gzip -1k x; tar -cf x.tar x; head -c -150000 x >cut")
			for _, name := range []string{"x", "x.gz", "x.tar"} {
				s.whole(t, name)
			}
			if !strings.HasSuffix(format, "fixed") { // without its footer that is a plain disk
				s.refused(t, "cut", "")
			}
		})
	}

	for kind, part := range map[string]string{"twoGbMaxExtentSparse": "x-s001.vmdk", "monolithicFlat": "x-flat.vmdk"} {
		s := newSample(t)
		s.sh(t, "qemu-img convert -O vmdk -o subformat="+kind+" disk.img x.vmdk")
		s.whole(t, "x.vmdk")
		s.sh(t, "truncate -s -100000 "+part)
		s.refused(t, "x.vmdk", part+" is truncated")
	}
}

// TestLayers imports nested archives, as clouds and hypervisors export them.
func TestLayers(t *testing.T) {
	s := newSample(t)
	s.sh(t, `qemu-img convert -O vmdk -o subformat=streamOptimized disk.img a.vmdk; qemu-img create -f vmdk b.vmdk 1M; echo hello >README
		tar --format=oldgnu -Sczf google disk.img; tar --format=pax -Scf sparse README disk.img
		xz -0k a.vmdk; tar -cjf three a.vmdk.xz README; tar -cf two b.vmdk ./a.vmdk; gzip -k two
		cp disk.img other.img; tar -czf plain-two disk.img other.img; head -c -4 google >no-sum`)

	for _, name := range []string{"google", "sparse", "a.vmdk.xz", "three", "two/a.vmdk", "two.gz/a.vmdk", "plain-two/disk.img"} {
		s.whole(t, name)
	}

	for name, says := range map[string]string{
		"two":         "two/b.vmdk",
		"two.gz":      "b.vmdk, a.vmdk",
		"plain-two":   "several",
		"two/c.vmdk":  "no file",
		"a.vmdk.xz/x": "no file",
		"disk.img/x":  "nor an archive",
		"no-sum":      "unexpected EOF",
	} {
		s.refused(t, name, says)
	}
}

// change rewrites the file x of a sample.
func (s sample) change(t *testing.T, f func(image []byte)) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, "x"))
	if err == nil {
		f(b)
		err = os.WriteFile(filepath.Join(s.dir, "x"), b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// vhdxItems is the offset at which qemu-img stores the metadata items: block size, flags, size, ID,
// and the logical and physical sector size.
const vhdxItems = 3<<20 + 64<<10

func TestVHDX(t *testing.T) {
	s := newSample(t)
	s.sh(t, "qemu-img convert -O vhdx -o block_size=1M disk.img x")
	s.change(t, func(b []byte) { binary.LittleEndian.PutUint32(b[vhdxItems+32:], 4096) })
	s.sh(t, "gzip -1k x; head -c -4096 x >cut")

	for _, name := range []string{"x", "x.gz"} {
		s.whole(t, name)
		src, err := Open(t.Context(), filepath.Join(s.dir, name), "", false)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := SectorsOf(src); errors.Join(err, src.Close()) != nil || got.Size() != 4096 {
			t.Errorf("%s has sectors %+v, %v", name, got, err)
		}
	}

	s.refused(t, "cut", "truncated")
	s.change(t, func(b []byte) { b[vhdxItems+4] |= 2 })
	s.refused(t, "x", "merge it first")
}

// TestUnknownFlags sets each flag bit that no specification defines.
func TestUnknownFlags(t *testing.T) {
	for _, c := range []struct {
		format string
		at     int // of 32 bits; below 0: from the end
		order  binary.ByteOrder
		known  uint32
		says   string
	}{
		{"vpc", -512 + 8, binary.BigEndian, 0x3, "not known"},
		{"vpc", -512 + 60, binary.BigEndian, 0x1, "not known"},
		{"vdi", 76, binary.LittleEndian, 0, "not known"},
		{"vmdk", 8, binary.LittleEndian, 0x3ffff, "not known"},
		{"vhdx", vhdxItems + 4, binary.LittleEndian, 0x3, "not known"},
		{"qcow2", 76, binary.BigEndian, 0x1f, "nsupported"},
		{"qed", 16, binary.LittleEndian, 0x7, "nsupported"},
	} {
		s := newSample(t)
		s.sh(t, "qemu-img create -f "+c.format+" x 1M")

		for bit := uint32(1); bit != 0; bit <<= 1 {
			flip := func(b []byte) {
				b = b[(c.at+len(b))%len(b):]
				c.order.PutUint32(b, c.order.Uint32(b)^bit)
			}
			if c.known&bit == 0 {
				s.change(t, flip)
				s.refused(t, "x", c.says)
				s.change(t, flip)
			}
		}
	}

	for bit := uint16(1); bit != 0; bit <<= 1 {
		_, err := brought(t, file(t, "x", func(w io.Writer) error {
			z := zip.NewWriter(w)
			f, err := z.CreateHeader(&zip.FileHeader{Name: "disk.img", Flags: bit})
			if err == nil {
				_, err = f.Write([]byte("content"))
			}
			return errors.Join(err, z.Close())
		}))
		if (err == nil) != (bit&0x80e != 0) {
			t.Errorf("zip with flag %#x: %v", bit, err)
		}
	}
}

// TestSpoolShrinks copies an image whose second half comes first in its file. The spool and the
// copy together never need the space of two copies, and freed chunks can still be read.
//
//weir:extra
func TestSpoolShrinks(t *testing.T) {
	const size = 96 << 20
	s := newSample(t)
	s.sh(t, `qemu-img create -f qcow2 x 96M; qemu-io -t unsafe -c "write -P 2 48M 48M" -c "write -P 1 0 48M" x; gzip -1 x`)

	src, err := Options{Scratch: s.dir}.Open(t.Context(), filepath.Join(s.dir, "x.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()

	to, most := &slab{content: make([]byte, size)}, int64(0)
	err = Copy(t.Context(), to, src, func(done, _ int64) {
		var st unix.Stat_t
		if err := unix.Fstat(int(src.(*spooledSource).spool.f.Fd()), &st); err != nil {
			t.Error(err)
		}
		most = max(most, done+st.Blocks*512)
	})
	if err != nil || bytes.Count(to.content[:size/2], []byte{1})+bytes.Count(to.content[size/2:], []byte{2}) != size {
		t.Fatalf("the copy differs: %v", err)
	}
	if t.Logf("%d MiB for %d", most>>20, size>>20); most > size+40<<20 {
		t.Error("the spool does not shrink")
	}

	p := make([]byte, 512)
	if err := src.ReadAt(p, 9<<20); err != nil || p[0] != 1 {
		t.Errorf("read again: %d, %v", p[0], err)
	}
}
