package filetree

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/weirstor/weir/target"
)

func file(path string) Entry {
	return Entry{Path: path, Type: File, Mode: 0o644, Size: 1, Data: []target.Range{{Len: 1}}}
}

// No name or link creates or changes anything outside the target, and each attempt is reported.
func TestExtractStaysInside(t *testing.T) {
	top, up := Entry{Path: "top", Type: Dir, Mode: 0o755}, Entry{Path: "top/up", Type: Symlink, Link: ".."}
	toSecret := Entry{Path: "top/l", Type: Symlink, Link: "../secret", Mode: 0o777}
	for name, entries := range map[string][]Entry{
		"dot dot":                    {top, file("top/../new")},
		"dot dot as a name":          {top, {Path: "top/..", Type: Dir, Mode: 0o777}},
		"second top":                 {top, file("new")},
		"second top after a file":    {file("top"), file("top/new")},
		"through a link":             {top, up, file("top/up/new")},
		"top is a link":              {{Path: "top", Type: Symlink, Link: "."}, file("top/new")},
		"directory replaces a link":  {top, up, {Path: "top/up", Type: Dir}, file("top/up/new")},
		"file replaces a link":       {top, toSecret, file("top/l")},
		"hard link outside":          {top, {Path: "top/h", Type: HardLink, Link: "secret"}},
		"hard link with dot dot":     {top, {Path: "top/h", Type: HardLink, Link: "top/../secret"}},
		"hard link through a link":   {top, up, {Path: "top/h", Type: HardLink, Link: "top/up/secret"}},
		"hard link to a link, twice": {top, toSecret, {Path: "top/h", Type: HardLink, Link: "top/l"}, file("top/h")},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			secret := filepath.Join(dir, "secret")
			if err := os.WriteFile(secret, []byte("secret"), 0o600); err != nil {
				t.Fatal(err)
			}

			before, _ := os.Stat(secret)
			result, err := Extract(NewReader(bytes.NewReader(encode(t, entries...))), filepath.Join(dir, "out"), true)
			if err == nil && len(result.Skipped) == 0 {
				t.Errorf("nothing is reported: %+v", result)
			}

			after, _ := os.Stat(secret)
			if names, _ := os.ReadDir(dir); len(names) != 2 || after.Size() != before.Size() || after.Mode() != before.Mode() ||
				!after.ModTime().Equal(before.ModTime()) || after.Sys().(*syscall.Stat_t).Nlink != 1 {
				t.Errorf("the directory has %v, and the other file is %+v", names, after)
			}
		})
	}
}

func TestExtractReplacesNothingAndLeavesNoPartialFile(t *testing.T) {
	to := filepath.Join(t.TempDir(), "out")
	archive := encode(t, Entry{Path: "f", Type: File, Mode: 0o4755, Size: 4096, Data: []target.Range{{Len: 4096}}})
	if _, err := Extract(NewReader(bytes.NewReader(archive[:2048])), to, false); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a truncated archive gives %v", err)
	}

	for _, want := range []error{nil, os.ErrExist} {
		if _, err := Extract(NewReader(bytes.NewReader(archive)), to, false); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}

	if info, err := os.Stat(to); err != nil || info.Mode() != 0o600 || info.Size() != 4096 {
		t.Errorf("the plain file is %+v, %v", info, err)
	}
}

func TestMemoryDoesNotGrowWithFiles(t *testing.T) {
	const size, data = 1 << 40, 48 << 20
	to := filepath.Join(t.TempDir(), "out")
	in, out := io.Pipe()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	go func() {
		w := NewWriter(out)
		out.CloseWithError(errors.Join(w.Add(Entry{
			Path: "f",
			Type: File,
			Size: size,
			Data: []target.Range{{Off: size / 2, Len: data}},
		}, letters{}), w.Close()))
	}()

	result, err := Extract(NewReader(in), to, false)
	in.Close()
	runtime.ReadMemStats(&after)

	if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || result.Bytes != data || allocated > data/8 {
		t.Fatalf("restored %+v with %d bytes of memory: %v", result, allocated, err)
	}
	if info, err := os.Stat(to); err != nil || info.Size() != size || info.Sys().(*syscall.Stat_t).Blocks*512 > 2*data {
		t.Errorf("the file is %+v, %v", info, err)
	}
}

// Without preserve, no device is created, and the top entry never leads to another file.
func TestSpecialFilesNeedPreserve(t *testing.T) {
	to := filepath.Join(t.TempDir(), "out")
	for _, kind := range []Type{Symlink, CharDevice, BlockDevice, FIFO} {
		_, err := Extract(NewReader(bytes.NewReader(encode(t, Entry{Path: "f", Type: kind, Link: "other"}))), to, false)
		if _, statErr := os.Lstat(to); !errors.Is(err, ErrNeedsPreserve) || statErr == nil {
			t.Fatalf("type %c gives %v", kind, err)
		}
	}

	tree := encode(t, Entry{
		Path: "d",
		Type: Dir,
		Mode: 0o777,
	}, Entry{Path: "d/device", Type: CharDevice}, Entry{
		Path: "d/link",
		Type: Symlink,
		Link: "other",
	})

	result, err := Extract(NewReader(bytes.NewReader(tree)), to, false)
	if info, statErr := os.Stat(to); err != nil || statErr != nil || result.Files != 2 || len(result.Skipped) != 1 || info.Mode().Perm() != 0o700 {
		t.Errorf("restored %+v as %+v: %v, %v", result, info, err, statErr)
	}
}
