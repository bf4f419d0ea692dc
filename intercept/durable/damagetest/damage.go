package damagetest

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Damage is a way to damage a file.
type Damage string

// The ways. The caller of Apply implements FailReads, because that needs a file system of its own.
const (
	Flip      Damage = "flip"
	Zero      Damage = "zero"
	Truncate  Damage = "truncate"
	Delete    Damage = "delete"
	Older     Damage = "older"
	FailReads Damage = "EIO"
)

// Changes lists the damages that change a file.
var Changes = []Damage{Flip, Zero, Truncate, Delete, Older}

// PageBytes is the size of a page that is zeroed or unreadable.
const PageBytes = 4096

// Files holds the content of a directory's files by their relative paths.
type Files map[string][]byte

// Read returns the regular files below dir. It reads at most limit bytes of each, which cuts off
// preallocated space. A file that a running daemon removes meanwhile is left out.
func Read(t testing.TB, dir string, limit int64) Files {
	t.Helper()
	files := Files{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(filepath.Join(dir, path)); err == nil {
				defer f.Close()
				files[path], err = io.ReadAll(io.LimitReader(f, limit))
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var serialParts = regexp.MustCompile(`\b[0-9a-f][0-9a-f-]{7,}|\b[0-9a-f]{2}\b|[0-9]+`)

// linkedPack matches the name of a store pack that a gateway has built, which serialParts would not
// tell from the others.
var linkedPack = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{8}-[0-9a-f]{16}\.pack$`)

// KindOf returns the path of a file without the parts that differ from run to run. The result can
// be part of a subtest's name.
func KindOf(path string) string {
	path = linkedPack.ReplaceAllString(path, "linked.pack")
	return strings.ReplaceAll(serialParts.ReplaceAllString(path, "N"), "/", ":")
}

// Kinds returns the sorted kinds of the files.
func (f Files) Kinds() []string {
	var kinds []string
	for path := range f {
		kinds = append(kinds, KindOf(path))
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// Victims returns the sorted paths of the files that are of the kind, and that the damage would
// affect.
func (f Files) Victims(kind string, how Damage, older Files) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(path string) bool {
		was, existed := older[path]
		return KindOf(path) != kind || how != Delete && nonZero(f[path]) == 0 || how == Older && (!existed || bytes.Equal(was, f[path]))
	})
}

func nonZero(b []byte) int { return len(b) - bytes.Count(b, []byte{0}) }

// Apply damages one of the victims in dir at a random byte that is not zero, and returns the offset
// of that byte.
func (f Files) Apply(t testing.TB, dir, victim string, how Damage, older Files, rng *rand.Rand) (at int64) {
	t.Helper()
	path, b := filepath.Join(dir, victim), f[victim]
	skip := rng.IntN(max(nonZero(b), 1))
	at = int64(max(0, slices.IndexFunc(b, func(c byte) bool {
		if c != 0 {
			skip--
		}
		return skip < 0
	})))

	t.Logf("%s %s at %d", how, victim, at)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}

	switch how {
	case Flip:
		_, err = file.WriteAt([]byte{b[at] ^ 1<<rng.IntN(8)}, at)
	case Zero:
		page := at / PageBytes * PageBytes
		_, err = file.WriteAt(make([]byte, min(PageBytes, int64(len(b))-page)), page)
	case Truncate:
		err = file.Truncate(at)
	case Delete:
		err = os.Remove(path)
	case Older:
		if err = file.Truncate(0); err == nil {
			_, err = file.Write(older[victim])
		}
	}

	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	return at
}
