package importer

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/tests/testenv"
)

// diskBytes is a size that a VHD's geometry cannot express.
const diskBytes = 20<<20 + 7*512

// plainDisk returns the content and path of a raw disk with data at its start, in the middle and in
// its last sector.
func plainDisk(t *testing.T) ([]byte, string) {
	t.Helper()
	b := make([]byte, diskBytes)
	r := rand.NewChaCha8([32]byte{5})
	_, _ = r.Read(b[:3<<20])
	_, _ = r.Read(b[11<<20 : 12<<20])
	_, _ = r.Read(b[len(b)-512:])
	writeMBR(b, len(b))
	path := filepath.Join(t.TempDir(), "disk.img")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return b, path
}

func tool(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	testenv.Need(t, name)
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		t.Fatalf("%s %v: %v", name, args, err)
	}
	return out
}

// brought imports the file at path and returns the disk.
func brought(t *testing.T, path string) ([]byte, error) {
	t.Helper()
	src, err := Open(t.Context(), path, "", false)
	if err != nil {
		return nil, err
	}
	to := &slab{content: make([]byte, src.Size())}
	err = Copy(t.Context(), to, src, func(int64, int64) {})
	return to.content, errors.Join(err, src.Close())
}

func file(t *testing.T, name string, write func(io.Writer) error) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	f, err := os.Create(path)
	if err == nil {
		err = errors.Join(write(f), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func tarOf(w io.Writer, names []string, content ...[]byte) error {
	t := tar.NewWriter(w)
	for i, n := range names {
		if err := t.WriteHeader(&tar.Header{Name: n, Mode: 0o600, Size: int64(len(content[i]))}); err != nil {
			return err
		}
		if _, err := t.Write(content[i]); err != nil {
			return err
		}
	}
	return t.Close()
}

func zipOf(w io.Writer, name string, method uint16, content []byte) error {
	z := zip.NewWriter(w)
	f, err := z.CreateHeader(&zip.FileHeader{Name: name, Method: method})
	if err == nil {
		_, err = f.Write(content)
	}
	return errors.Join(err, z.Close())
}

func gzipOf(w io.Writer, content []byte) error {
	z := gzip.NewWriter(w)
	_, err := z.Write(content)
	return errors.Join(err, z.Close())
}

func zstdOf(w io.Writer, content []byte) error {
	z, err := zstd.NewWriter(w)
	if err == nil {
		_, err = z.Write(content)
	}
	return errors.Join(err, z.Close())
}

// TestArchives imports disks from the common kinds of archives. The file names do not reveal the
// format.
//
//weir:extra
func TestArchives(t *testing.T) {
	disk, path := plainDisk(t)
	vmdk := filepath.Join(t.TempDir(), "x")
	tool(t, "qemu-img", "convert", "-O", "vmdk", "-o", "subformat=streamOptimized", path, vmdk)

	image, err := os.ReadFile(vmdk)
	if err != nil {
		t.Fatal(err)
	}

	for name, at := range map[string]string{
		"xz":        file(t, "a", func(w io.Writer) error { _, err := w.Write(tool(t, "xz", "-0", "-c", path)); return err }),
		"bzip2":     file(t, "a", func(w io.Writer) error { _, err := w.Write(tool(t, "bzip2", "-1", "-c", path)); return err }),
		"gzip":      file(t, "a", func(w io.Writer) error { return gzipOf(w, disk) }),
		"zstd":      file(t, "a", func(w io.Writer) error { return zstdOf(w, disk) }),
		"zip":       file(t, "a", func(w io.Writer) error { return zipOf(w, "d/disk.img", zip.Deflate, disk) }),
		"zip as is": file(t, "a", func(w io.Writer) error { return zipOf(w, "disk.vmdk", zip.Store, image) }),
		"tar":       file(t, "a", func(w io.Writer) error { return tarOf(w, []string{"README.txt", "disk.raw"}, []byte("hello"), disk) }),
		"ova": file(t, "a", func(w io.Writer) error {
			return tarOf(w, []string{"vm.ovf", "vm.mf", "vm-disk1.vmdk"}, []byte("<xml/>"), nil, image)
		}),
		"tar.gz": file(t, "a", func(w io.Writer) error {
			var b bytes.Buffer
			return errors.Join(tarOf(&b, []string{"disk.raw"}, disk), gzipOf(w, b.Bytes()))
		}),
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := brought(t, at); err != nil || !bytes.Equal(got, disk) {
				t.Errorf("%d bytes, %v; want %d", len(got), err, len(disk))
			}
		})
	}
}

// spoil changes a VHD's footer and its copy, and corrects the checksum.
func spoil(t *testing.T, path string, change func(footer []byte)) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for _, at := range []int{0, len(b) - 512} {
		f := b[at : at+512]
		if !bytes.HasPrefix(f, []byte("conectix")) {
			continue
		}
		change(f)
		clear(f[64:68])
		sum := uint32(0)
		for _, c := range f {
			sum += uint32(c)
		}
		binary.BigEndian.PutUint32(f[64:], ^sum)
	}

	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestWholeVHD covers creators, such as Azure and VirtualBox, whose stated size QEMU ignores. No
// disk may lose its end.
func TestWholeVHD(t *testing.T) {
	disk, path := plainDisk(t)
	for _, kind := range []string{"fixed", "dynamic"} {
		for _, maker := range []string{"wa\x00\x00", "vbox", "win ", "vpc "} {
			vhd := filepath.Join(t.TempDir(), "disk, with a \"comma\".vhd")
			tool(t, "qemu-img", "convert", "-O", "vpc", "-o", "force_size=on,subformat="+kind, path, vhd)
			spoil(t, vhd, func(f []byte) {
				copy(f[28:], maker)
				binary.BigEndian.PutUint16(f[56:], 601) // cylinders, 4 heads, 17 sectors: less than the disk
				f[58], f[59] = 4, 17
			})
			if got, err := brought(t, vhd); err != nil || !bytes.Equal(got, disk) {
				t.Errorf("%s by %q: %d bytes, %v; want %d", kind, maker, len(got), err, len(disk))
			}
		}
	}
}

// TestNotWhole checks that a partial disk, or a file that needs another program, is refused with
// advice.
func TestNotWhole(t *testing.T) {
	disk, path := plainDisk(t)
	dir := t.TempDir()
	avhd, split := filepath.Join(dir, "c.avhd"), filepath.Join(dir, "s.vmdk")
	tool(t, "qemu-img", "convert", "-O", "vpc", "-o", "force_size=on", path, avhd)
	spoil(t, avhd, func(f []byte) { f[63] = 4 })
	tool(t, "qemu-img", "convert", "-O", "vmdk", "-o", "subformat=twoGbMaxExtentSparse", path, split)

	for name, c := range map[string]struct{ at, says string }{
		"checkpoint":     {avhd, "merge it first"},
		"part of a VMDK": {filepath.Join(dir, "s-s001.vmdk"), "one part of a disk"},
		"VMA in gzip":    {file(t, "a", func(w io.Writer) error { return gzipOf(w, []byte("VMA\x00")) }), "gzip -dc"},
		"two disks":      {file(t, "a", func(w io.Writer) error { return tarOf(w, []string{"a.img", "b.img"}, disk, disk) }), "a.img, b.img"},
		"no disk":        {file(t, "a", func(w io.Writer) error { return tarOf(w, []string{"a.txt"}, disk) }), "no disk"},
		"EnCase": {file(t, "a b", func(w io.Writer) error {
			_, err := io.WriteString(w, "EVF\x09\x0d\x0a\xff\x00"+strings.Repeat("x", 600))
			return err
		}), "a b'"},
		"gzip cut off": {file(t, "a", func(w io.Writer) error {
			var b bytes.Buffer
			_ = gzipOf(&b, disk)
			_, err := w.Write(b.Bytes()[:b.Len()/2])
			return err
		}), "unexpected EOF"},
		"xz that is none": {file(t, "a", func(w io.Writer) error {
			_, err := io.WriteString(w, "\xfd7zXZ\x00"+strings.Repeat("x", 600))
			return err
		}), "cannot be unpacked"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := brought(t, c.at); !errors.Is(err, ErrSource) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %q", err, c.says)
			}
		})
	}

	if got, err := brought(t, split); err != nil || !bytes.Equal(got, disk) {
		t.Errorf("a disk in several files: %d bytes, %v", len(got), err)
	}
}
