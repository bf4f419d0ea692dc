package recordfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
)

type settings struct {
	Name string `json:"name,omitempty"`
	End  int    `json:"end,omitempty"`
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func content(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return b
}

// written returns a record of generation 2 with the value want, and the content that its files had
// before.
func written(t *testing.T) (f File, want settings, older []byte) {
	f, want = File(filepath.Join(t.TempDir(), "record.json")), settings{"web", 120}
	must(t, f.Write(durable.Files{}, settings{}))
	older = content(t, string(f))
	must(t, f.Write(durable.Files{}, want))
	return f, want, older
}

func load(t *testing.T, f File) (got settings, report string) {
	t.Helper()
	object, err := f.Load(durable.Files{}, func(text string) { report += text })
	must(t, err)
	must(t, f.Decode(object, &got))
	return got, report
}

func TestFormat(t *testing.T) {
	f, _, _ := written(t)
	want := content(t, "testdata/v1/record.json")
	for _, path := range []string{string(f), f.backup()} {
		if got := content(t, path); !bytes.Equal(got, want) {
			t.Errorf("%s is written as:\n%s", path, got)
		}
	}
	spec := strings.ReplaceAll(string(content(t, "../../../docs/dev/formats/README.md")), "\n    ", "\n")
	if !strings.Contains(spec, string(want)) {
		t.Error("the example in the specification differs")
	}
}

// A damaged file is never valid, and never counts as one that was written without a checksum.
func TestEveryChangeIsDetected(t *testing.T) {
	good := content(t, "testdata/v1/record.json")
	for i := range 8 * len(good) {
		flipped := bytes.Clone(good)
		flipped[i/8] ^= 1 << (i % 8)
		for _, b := range [][]byte{flipped, good[:i/8]} {
			if decode(b).err == nil {
				t.Fatalf("accepted:\n%s", b)
			}
		}
	}
}

func TestEitherFileIsRepaired(t *testing.T) {
	for how, damage := range map[string]func(path string, older []byte) error{
		"zeroed":    func(path string, _ []byte) error { return os.WriteFile(path, make([]byte, 90), 0o600) },
		"truncated": func(path string, _ []byte) error { return os.Truncate(path, 0) },
		"deleted":   func(path string, _ []byte) error { return os.Remove(path) },
		"older":     func(path string, older []byte) error { return os.WriteFile(path, older, 0o600) },
		"unreadable": func(path string, _ []byte) error { // a read of this process's address 0 fails with EIO
			return errors.Join(os.Remove(path), os.Symlink("/proc/self/mem", path))
		},
	} {
		for _, suffix := range []string{"", BackupSuffix} {
			f, want, older := written(t)
			path := string(f) + suffix
			good := content(t, path)
			must(t, damage(path, older))
			got, report := load(t, f)
			likeCrash := suffix != "" && (how == "deleted" || how == "older")
			if got != want || !bytes.Equal(content(t, path), good) || strings.Contains(report, path+" was damaged") == likeCrash {
				t.Errorf("%s %s: got %+v, reported %q", path, how, got, report)
			}
		}
	}
}

func TestLostRecordIsNotAbsent(t *testing.T) {
	for _, suffixes := range [][2]string{{"", BackupSuffix}, {BackupSuffix, ""}} {
		f, _, _ := written(t)
		must(t, errors.Join(os.Remove(string(f)+suffixes[0]), os.Truncate(string(f)+suffixes[1], 30)))
		if _, err := f.Read(); !errors.Is(err, ErrDamaged) || errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), string(f)) {
			t.Errorf("%v, want ErrDamaged", err)
		}
		must(t, f.Remove(durable.Files{}))
		if _, err := f.Read(); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after Remove: %v", err)
		}
	}
}

// An earlier release or an operator rewrites only the main file. Its content counts, and is
// protected from then on.
func TestFileWithoutChecksumTakesPrecedence(t *testing.T) {
	for text, want := range map[string]settings{"{}": {}, " { }\n": {}, `{"end":7}`: {End: 7}} {
		f, _, _ := written(t)
		must(t, os.WriteFile(string(f), []byte(text), 0o600))
		if got, report := load(t, f); got != want || report != "" {
			t.Errorf("%q is read as %+v, with the report %q", text, got, report)
		}
		must(t, os.Remove(string(f)))
		if got, _ := load(t, f); got != want {
			t.Errorf("the backup of %q is read as %+v", text, got)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"end":7}`))
	f.Add(encode([]byte("{}\n"), 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		v := decode(b)
		if v.err != nil {
			return
		}
		if again := decode(encode(v.object, 9)); again.err != nil || again.generation != 9 || !bytes.Equal(again.object, v.object) {
			t.Errorf("%q is read again as %+v", v.object, again)
		}
	})
}
