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
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

var writeOld = flag.String("write-old", "", "store a data directory written by this tree as testdata/old/`NAME`.tar.zst")

// Each archive in oldFolders is the data directory of a gateway with its provider, written by an
// earlier version. Each release adds one, and so does each change of a format. An archive is never
// replaced.
const (
	oldFolders = "testdata/old"
	oldKey     = "5555555555555555555555555555555555555555555555555555555555555555"
)

// withoutGroups are the archives from before 0.2.0, which lack what addOldGroup stores.
var withoutGroups = []string{"2026-11.tar.zst", "2026-12.tar.zst", "0.1.0.tar.zst"}

// oldContent returns the volume content for points one and two in an archived data directory. Half
// of it is incompressible.
func oldContent(seed byte) []byte {
	b := bytes.Repeat([]byte{seed, seed + 1, seed + 2, seed + 3}, 16<<10)
	x := uint32(seed)
	for i := range b[:len(b)/2] {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
	return b
}

// oldConfig returns the configuration of an archived data directory.
func oldConfig(t *testing.T, data string) config.Config {
	c := testConfig(t)
	c.Data = data
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 512}}
	return c
}

// oldEncrypted is oldConfig with encryption. Point two was written with it.
func oldEncrypted(t *testing.T, data string) config.Config {
	c := oldConfig(t, data)
	c.Encryption.KeyFile = filepath.Join(t.TempDir(), "wrapping.key")
	if err := os.WriteFile(c.Encryption.KeyFile, []byte(oldKey), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// makeOld fills a data directory: point one unencrypted, point two encrypted, and a modified clone
// of point one.
func makeOld(t *testing.T, data string) {
	s := start(t, api.RoleAll, oldConfig(t, data))
	put(t, s, "v", oldContent(1), 0)
	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "one"); err != nil {
		t.Fatal(err)
	}

	if _, err := s.clones.CreateClone(t.Context(), api.CloneCreate{
		Group:    api.DefaultGroup,
		Point:    "one",
		Name:     "c",
		Writable: true,
	}); err != nil {
		t.Fatal(err)
	}

	put(t, s, "v@c", oldContent(3), 1<<20)
	stop(t, s)
	s = start(t, api.RoleAll, oldEncrypted(t, data))
	put(t, s, "v", oldContent(2), 32<<10)

	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "two"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}

	addOldGroup(t, s)
	stop(t, s)
}

// addOldGroup stores what 0.2.0 introduced: a second group with a lock, a volume that was moved
// there, a snapshot across both groups, and a volume's own write mode. The volume also gets an
// access rule.
func addOldGroup(t *testing.T, s *System) {
	ctx := t.Context()
	done := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	done(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "shop", Weight: 200}))
	done(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "db", Size: 1 << 20, BlockSize: 4096}))
	put(t, s, "db", oldContent(5), 0)
	done(s.regrouper.RegroupVolume(ctx, "db", api.VolumeMove{Group: "shop"}, quiet))
	done(s.verifier.Wait(ctx, "db", quiet))
	done(s.points.CreateMoment(ctx, api.MomentCreate{Name: "close", Groups: []string{api.DefaultGroup, "shop"}}))
	done(s.policies.SetLock(ctx, "shop", api.LockSet{Days: 3650, QuotaBytes: 1 << 30})) // locks the newest point
	done(s.volumes.SetWrites(ctx, "db", api.Writes{Writes: api.WritesCached}))
	done(s.frontends.SetAccess(ctx, "db", api.Access{Hosts: []api.AccessEntry{{Name: "127.0.0.0/8"}}}))
	put(t, s, "db", oldContent(6), 0)
	done(s.verifier.Wait(ctx, "db", quiet))
}

// checkOldGroup checks what addOldGroup stored.
func checkOldGroup(t *testing.T, s *System) {
	ctx := t.Context()
	readOld(t, s, "db", 0, oldContent(6))
	readOld(t, s, "db@close", 0, oldContent(5))
	readOld(t, s, "v@close", 32<<10, oldContent(2))

	if v, err := s.verifier.Verify(ctx, "db", quiet); err != nil || !v.Equal {
		t.Errorf("verify db: %+v, %v", v, err)
	}

	status := s.overview.Status()
	if !slices.ContainsFunc(status.Groups, func(g api.Group) bool {
		return g.Name == "shop" && g.Weight == 200 && slices.Equal(g.Volumes, []string{"db"})
	}) {
		t.Errorf("want group shop with weight 200 and volume db, got %+v", status.Groups)
	}

	if w, err := s.volumes.Writes(ctx, "db"); err != nil || w.Writes != api.WritesCached {
		t.Errorf("write mode of db: %+v, %v", w, err)
	}
	if a, err := s.frontends.Access(ctx, "db"); err != nil || !slices.Equal(a.Hosts, []api.AccessEntry{{Name: "127.0.0.0/8"}}) {
		t.Errorf("access rules of db: %+v, %v", a, err)
	}
	if l, err := s.policies.Lock(ctx, "shop"); err != nil || l.Days != 3650 || l.QuotaBytes != 1<<30 {
		t.Errorf("lock of shop: %+v, %v", l, err)
	}
	if p, err := s.points.Snapshot(ctx, "shop", "close"); err != nil || p.LockedUntil.IsZero() {
		t.Errorf("snapshot close of shop is not locked: %+v, %v", p, err)
	}
}

// TestOldData opens the data directories that earlier versions wrote. Their volumes, recovery
// points, clones and settings must be unchanged, and they must accept and replicate new writes.
func TestOldData(t *testing.T) {
	if *writeOld != "" {
		data := t.TempDir()
		makeOld(t, data)
		packFolder(t, data, filepath.Join(oldFolders, *writeOld+".tar.zst"))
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
			if v, err := s.verifier.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
				t.Errorf("verify: %+v, %v", v, err)
			}

			for export, want := range map[string][]byte{"v": two, "v@one": one, "v@two": two, "v@c": one} {
				readOld(t, s, export, 0, want)
			}

			readOld(t, s, "v@c", 1<<20, oldContent(3))
			if !slices.Contains(withoutGroups, filepath.Base(name)) {
				checkOldGroup(t, s)
			}
			if r := scrubStored(t, s); !r.Sound {
				t.Errorf("scrub: %+v", r)
			}

			put(t, s, "v", oldContent(4), 2<<20)
			if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
				t.Fatal(err)
			}
			if v, err := s.verifier.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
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

// packFolder writes all files of a directory into an archive.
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

		if err := w.WriteHeader(&tar.Header{
			Name: rel,
			Mode: int64(info.Mode().Perm()),
			Size: int64(len(b)),
		}); err != nil {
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
