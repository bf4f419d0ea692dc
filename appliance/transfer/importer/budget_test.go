package importer

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
)

func TestWindowsComeFromTheBudget(t *testing.T) {
	const budget = 80 << 20 // that of the smallest gateway
	for _, c := range []struct {
		name, script string
		reserved     int64 // 0: refused
		advice       string
	}{
		{"raw", "cp disk.img x", 20 << 20, ""},
		{"zstd", "cat disk.img | zstd -1 --long=23 >x", 20 << 20, ""},
		{"zstd with 32 MiB", "cat disk.img | zstd -1 --long=25 >x", 44 << 20, ""},
		{"zstd with a larger second frame", "head -c 2M disk.img | zstd -1 >x; tail -c 2M disk.img | zstd -1 --long=25 >>x", 44 << 20, ""},
		{"qcow2 in zstd", "qemu-img convert -O qcow2 disk.img d; cat d | zstd -1 --long=25 >x", 44 << 20, ""},
		{"zstd with 128 MiB", "cat disk.img | zstd -1 --long=27 >x", 0, "zstd -d --long=31"},
		{"xz with the dictionary of level 9", "xz -c --lzma2=preset=0,dict=64M disk.img >x", budget, ""},
		{"xz with 96 MiB", "xz -c --lzma2=preset=0,dict=96M disk.img >x", 0, "xz -d"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, b := newSample(t), NewBudget(budget)
			s.sh(t, c.script)

			src, release, err := b.Open(t.Context(), Options{}, filepath.Join(s.dir, "x"), func(bool) { t.Error("the only import waits") })
			if c.reserved == 0 {
				if !errors.Is(err, ErrSource) || !errors.Is(err, errWindow) || !strings.Contains(err.Error(), c.advice) {
					t.Errorf("got %v, want a refusal with %q", err, c.advice)
				}
				wantFree(t, b, budget)
				return
			}

			if err != nil {
				t.Fatal(err)
			}

			wantFree(t, b, budget-c.reserved)
			to := &slab{content: make([]byte, src.Size())}
			if err := errors.Join(Copy(t.Context(), to, src, func(int64, int64) {}), src.Close()); err != nil || !bytes.Equal(to.content, s.disk) {
				t.Errorf("the copy differs from the disk, or failed: %v", err)
			}

			release()
			wantFree(t, b, budget)
		})
	}
}

func wantFree(t *testing.T, b *Budget, bytes int64) {
	t.Helper()
	if !b.free.TryAcquire(bytes) || b.free.TryAcquire(1) {
		t.Fatalf("the budget does not have exactly %d free bytes", bytes)
	}
	b.free.Release(bytes)
}

func TestImportsWaitForMemory(t *testing.T) {
	b, path := NewBudget(0), filepath.Join(newSample(t).dir, "disk.img")
	first, releaseFirst, err := b.Open(t.Context(), Options{}, path, nil)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	if _, _, err := b.Open(ctx, Options{}, path, func(bool) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Fatalf("an import that is canceled while it waits: %v", err)
	}

	waited := false
	second, release, err := b.Open(t.Context(), Options{}, path, func(waiting bool) {
		if waiting {
			waited = first.Close() == nil
			releaseFirst()
		}
	})
	if err != nil || !waited {
		t.Fatalf("the second import: waited %v, error %v", waited, err)
	}

	_ = second.Close()
	release()
}

func TestZipWithTooManyFiles(t *testing.T) {
	path := file(t, "a", func(w io.Writer) error {
		z := zip.NewWriter(w)
		for i := range 5000 {
			if _, err := z.CreateHeader(&zip.FileHeader{Name: fmt.Sprintf("%0200d.txt", i)}); err != nil {
				return err
			}
		}
		return z.Close()
	})

	if _, err := brought(t, path); !errors.Is(err, ErrSource) || !strings.Contains(err.Error(), "too many files") {
		t.Errorf("got %v, want a refusal", err)
	}
}
