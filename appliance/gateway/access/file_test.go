package access

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

func fullRules() Rules {
	return Rules{
		Initiators: []Entry{{Name: "iqn.2026-11.io:a", ReadOnly: true}},
		Users:      []User{{Name: "alice", Secret: longSecret}},
		Mutual:     &User{Name: "target", Secret: longSecret + "!"},
		TLS:        []Entry{{Name: "web"}},
		Hosts:      []Entry{{Name: Unix}},
		Sharing:    true,
	}
}

// Rules survive reopening the directory, and no secret is stored in clear text.
func TestRulesAreKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "access")
	want, err := open(t, dir, 0).Set(t.Context(), web, "web", fullRules())
	if err != nil {
		t.Fatal(err)
	}

	got := open(t, dir, 0).Rules(web)
	if !reflect.DeepEqual(got, want) || got.Users[0].Secret != longSecret || got.Revision != 1 {
		t.Errorf("read %+v, want %+v", got, want)
	}

	for _, name := range []string{rulesFile, keyFile} {
		path := filepath.Join(dir, name)
		b, err := os.ReadFile(path)
		if err != nil || bytes.Contains(b, []byte(longSecret)) {
			t.Errorf("%s: %v, %q", name, err, b)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, mode %v, want 0600", name, err, info.Mode())
		}
	}
}

// Unreadable rules prevent the table from opening, so damage never exposes a volume to everybody.
func TestDamage(t *testing.T) {
	for what, tc := range map[string]struct {
		file string
		do   func([]byte) []byte
		want error
	}{
		"rules cut":     {rulesFile, func(b []byte) []byte { return b[:len(b)/2] }, ErrDamaged},
		"rules empty":   {rulesFile, func([]byte) []byte { return nil }, ErrDamaged},
		"rules twice":   {rulesFile, func(b []byte) []byte { return append(b, b...) }, ErrDamaged},
		"other version": {rulesFile, func(b []byte) []byte { return bytes.Replace(b, []byte(`"version": 1`), []byte(`"version": 2`), 1) }, ErrDamaged},
		"unknown field": {rulesFile, func(b []byte) []byte { return bytes.Replace(b, []byte(`"tls"`), []byte(`"tsl"`), 1) }, ErrDamaged},
		"other volume": {rulesFile, func(b []byte) []byte {
			return bytes.Replace(b, []byte(web.String()), []byte(ident.UUID{9}.String()), 1)
		}, ErrKey},
		"other user":     {rulesFile, func(b []byte) []byte { return bytes.Replace(b, []byte("alice"), []byte("mallo"), 1) }, ErrKey},
		"key of another": {keyFile, func([]byte) []byte { return make([]byte, keySize) }, ErrKey},
		"key cut":        {keyFile, func(b []byte) []byte { return b[1:] }, ErrKey},
	} {
		dir := filepath.Join(t.TempDir(), "access")
		if _, err := open(t, dir, 0).Set(t.Context(), web, "web", fullRules()); err != nil {
			t.Fatal(err)
		}

		path := filepath.Join(dir, tc.file)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		if tc.file == rulesFile { // without a checksum and a backup, as an operator or an earlier release writes it
			b, err = rulesIn(dir).Read()
			err = errors.Join(err, rulesIn(dir).Remove(durable.Files{}))
		}

		if err := errors.Join(err, os.WriteFile(path, tc.do(b), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(durable.Files{}, dir, nil); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", what, err, tc.want)
		}
	}
}

// A node repairs either file of its rules from the other, and reports that. It refuses to open the
// rules if both files are damaged.
func TestDamageAtANode(t *testing.T) {
	group, unset, restricted := ident.UUID{1}, ident.UUID{2}, ident.UUID{3}
	damages := map[string]func(path string) error{
		"cut":     func(path string) error { return os.Truncate(path, 20) },
		"deleted": os.Remove,
		"changed": func(path string) error { // it remains valid JSON
			b, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, bytes.Replace(b, []byte(`"revision": 1`), []byte(`"revision": 3`), 1), 0o600))
		},
	}

	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}

			dir := t.TempDir()
			table, err := OpenCopy(durable.Files{}, dir, nil)
			must(err)
			for _, v := range []Volume{
				{ID: unset, Name: "unset"},
				{ID: restricted, Name: "restricted", Rules: Rules{Hosts: []Entry{{Name: "192.0.2.1"}}, Revision: 1}},
			} {
				_, _, err := table.copyRules(group, ident.UUID{4}, []Volume{v})
				must(err)
			}

			// The second file of each record is damaged last, so it can be repaired only if the
			// first one was.
			rules, defaults := string(rulesIn(dir)), string(table.defaultsOf(group))
			for _, path := range []string{rules, defaults, rules + recordfile.BackupSuffix, defaults + recordfile.BackupSuffix} {
				want, err := os.ReadFile(path)
				must(err)
				must(damage(path))

				reported := false
				again, err := OpenCopy(durable.Files{}, dir, func(string) { reported = true })
				must(err)
				if !reflect.DeepEqual(again.Volumes(), table.Volumes()) {
					t.Errorf("%s: the rules are %+v, want %+v", path, again.Volumes(), table.Volumes())
				}
				if got, err := os.ReadFile(path); !bytes.Equal(got, want) {
					t.Errorf("%s was not repaired: %v", path, err)
				}

				asAfterACrash := name == "deleted" && strings.HasSuffix(path, recordfile.BackupSuffix)
				if reported == asAfterACrash {
					t.Errorf("%s: reported is %v", path, reported)
				}
			}

			for _, path := range []string{defaults, rules} {
				must(damage(path))
				must(damages["changed"](path + recordfile.BackupSuffix))
				if _, err := OpenCopy(durable.Files{}, dir, nil); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
					t.Errorf("with both files of %s damaged: %v", path, err)
				}
			}
		})
	}
}

// Release 0.8.0 replaces a node's record by a plain file. That file counts, and becomes a record.
func TestPlainRulesOfANode(t *testing.T) {
	dir := t.TempDir()
	if _, err := OpenCopy(durable.Files{}, dir, nil); err != nil { // creates the key
		t.Fatal(err)
	}

	path := string(rulesIn(dir))
	plain := `{"version":1,"volumes":[{"id":"` + web.String() + `","name":"web","read_only":true,"revision":3}]}`
	if err := os.WriteFile(path, []byte(plain), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, source := range []string{"the plain file", "the second copy"} {
		table, err := OpenCopy(durable.Files{}, dir, func(string) {})
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		if r := table.Rules(web); !r.ReadOnly || r.Revision != 3 {
			t.Errorf("%s gives the rules %+v", source, r)
		}
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
	}
}

func TestKeyLost(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "access")
	if _, err := open(t, dir, 0).Set(t.Context(), web, "web", fullRules()); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, keyFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(durable.Files{}, dir, nil); !errors.Is(err, ErrKey) {
		t.Errorf("%v, want ErrKey", err)
	}
}

// FuzzDecode checks that any file is either decoded or rejected, and that decoded rules survive a
// round trip.
func FuzzDecode(f *testing.F) {
	dir := f.TempDir()
	table, err := Open(durable.Files{}, filepath.Join(dir, "a"), nil)
	if err != nil {
		f.Fatal(err)
	}
	if _, err := table.Set(f.Context(), web, "web", fullRules()); err != nil {
		f.Fatal(err)
	}

	b, err := rulesIn(table.dir).Read()
	if err != nil {
		f.Fatal(err)
	}

	f.Add(b)
	f.Add([]byte(`{"version":1,"volumes":[{"id":"01020300-0000-0000-0000-000000000000","name":"v","hosts":[{"name":"unix"}],"revision":3}]}`))

	f.Fuzz(func(t *testing.T, b []byte) {
		records, err := decode(b, table.key)
		if err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("%v, want ErrDamaged", err)
			}
			return
		}

		if err := table.save(rulesIn(table.dir), records); err != nil {
			t.Fatal(err)
		}

		again, err := load(rulesIn(table.dir), durable.Files{}, table.key, nil)
		if err != nil || len(again) != len(records) {
			t.Fatalf("read again: %d volumes, %v; want %d", len(again), err, len(records))
		}
	})
}
