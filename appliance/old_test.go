package appliance

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

var writeOld = flag.Bool("write-old", false, "write a folder of data by this version to testdata/old; earlier ones stay")

// The folders of earlier versions, each of a gateway with its provider. A version that changes a format adds one, and no
// test changes what an earlier one reads as.
const (
	oldFolders = "testdata/old"
	oldNow     = "2026-12" // what -write-old writes
	oldKey     = "5555555555555555555555555555555555555555555555555555555555555555"
)

// oldContent is what a volume of such a folder holds, for points one and two: half of it does not compress.
func oldContent(seed byte) []byte {
	b := bytes.Repeat([]byte{seed, seed + 1, seed + 2, seed + 3}, 16<<10)
	x := uint32(seed)
	for i := range b[:len(b)/2] {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
	return b
}

// oldConfig is the configuration of such a folder.
func oldConfig(t *testing.T, data string) config.Config {
	c := testConfig(t)
	c.Data = data
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 512}}
	return c
}

// oldEncrypted is the same, encrypting; point two of a folder is of it.
func oldEncrypted(t *testing.T, data string) config.Config {
	c := oldConfig(t, data)
	c.Encryption.KeyFile = filepath.Join(t.TempDir(), "wrapping.key")
	if err := os.WriteFile(c.Encryption.KeyFile, []byte(oldKey), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// makeOld fills a folder: point one in the clear, point two encrypted, a clone of point one that was written to.
func makeOld(t *testing.T, data string) {
	s := start(t, api.RoleAll, oldConfig(t, data))
	put(t, s, "v", oldContent(1), 0)
	if _, err := s.CreateSnapshot(t.Context(), api.DefaultGroup, "one"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.CreateClone(t.Context(), api.CloneCreate{Group: api.DefaultGroup, Point: "one", Name: "c", Writable: true}); err != nil {
		t.Fatal(err)
	}
	put(t, s, "v@c", oldContent(3), 1<<20)
	stop(t, s)
	s = start(t, api.RoleAll, oldEncrypted(t, data))
	put(t, s, "v", oldContent(2), 32<<10)
	if _, err := s.CreateSnapshot(t.Context(), api.DefaultGroup, "two"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
}

// TestOldData opens folders that earlier versions wrote, gateway and provider: volume, points, clone and hashes are as they
// were, and the folder can be gone on with.
func TestOldData(t *testing.T) {
	if *writeOld {
		data := t.TempDir()
		makeOld(t, data)
		packFolder(t, data, filepath.Join(oldFolders, oldNow+".tar.zst"))
	}
	folders, err := filepath.Glob(filepath.Join(oldFolders, "*.tar.zst"))
	if err != nil || len(folders) == 0 {
		t.Fatalf("no folder in %s: %v", oldFolders, err)
	}
	for _, name := range folders {
		t.Run(filepath.Base(name), func(t *testing.T) {
			data := t.TempDir()
			unpackFolder(t, name, data)
			s := start(t, api.RoleAll, oldEncrypted(t, data))
			defer stop(t, s)
			one := append(oldContent(1), make([]byte, 64<<10)...)
			two := append(bytes.Clone(oldContent(1)[:32<<10]), oldContent(2)...)
			if v, err := s.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
				t.Errorf("verify: %+v, %v", v, err)
			}
			for export, want := range map[string][]byte{"v": two, "v@one": one, "v@two": two, "v@c": one} {
				readOld(t, s, export, 0, want)
			}
			readOld(t, s, "v@c", 1<<20, oldContent(3))
			if r := scrubStored(t, s); !r.Sound {
				t.Errorf("scrub: %+v", r)
			}
			put(t, s, "v", oldContent(4), 2<<20)
			if _, err := s.Wait(t.Context(), "v", quiet); err != nil {
				t.Fatal(err)
			}
			if v, err := s.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
				t.Errorf("verify after another point: %+v, %v", v, err)
			}
		})
	}
}

func readOld(t *testing.T, s *System, export string, off int64, want []byte) {
	t.Helper()
	n := dial(t, s, export)
	defer func() { _ = n.Close() }()
	got := make([]byte, len(want))
	if err := n.ReadAt(got, off); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s holds something else at %d: %v", export, off, err)
	}
}

// packFolder writes all files of a folder into an archive.
func packFolder(t *testing.T, dir, name string) {
	t.Helper()
	var out bytes.Buffer
	z, err := zstd.NewWriter(&out, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		t.Fatal(err)
	}
	w := tar.NewWriter(z)
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: rel, Mode: int64(info.Mode().Perm()), Size: int64(len(b))}); err != nil {
			return err
		}
		_, err = w.Write(b)
		return err
	})
	if err := errors.Join(err, w.Close(), z.Close(), os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, out.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: %d bytes", name, out.Len())
}

// unpackFolder is the reverse. Zeroes become holes.
func unpackFolder(t *testing.T, name, dir string) {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	z, err := zstd.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil {
			err = unpackFile(r, h, filepath.Join(dir, filepath.FromSlash(h.Name)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func unpackFile(r io.Reader, h *tar.Header, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, fs.FileMode(h.Mode))
	if err != nil {
		return err
	}
	buf, zero := make([]byte, 64<<10), make([]byte, 64<<10)
	for off := int64(0); off < h.Size && err == nil; {
		n := min(int64(len(buf)), h.Size-off)
		if _, err = io.ReadFull(r, buf[:n]); err == nil && !bytes.Equal(buf[:n], zero[:n]) {
			_, err = f.WriteAt(buf[:n], off)
		}
		off += n
	}
	return errors.Join(err, f.Truncate(h.Size), f.Close())
}
