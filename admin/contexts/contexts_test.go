package contexts

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const fingerprint = "5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA5f0cAA0000"

func TestLife(t *testing.T) {
	path := filepath.Join(t.TempDir(), "weir", "contexts.yaml")
	s, err := Read(path)
	if err != nil || len(s.Contexts) != 0 {
		t.Fatalf("a file that is not there: %+v, %v", s, err)
	}

	office := Context{Name: "office", Admin: "https://10.0.0.5:8480", Fingerprint: fingerprint, TokenFile: "/t"}
	home := Context{Name: "home", Admin: "127.0.0.1:8480"}
	for _, c := range []Context{office, home} {
		if err := s.Add(c, false); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Use("home"); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, s); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}

	again, err := Read(path)
	if err != nil || !reflect.DeepEqual(again, s) {
		t.Errorf("read %+v, %v; wrote %+v", again, err, s)
	}
	if err := s.Add(office, false); !errors.Is(err, ErrTaken) {
		t.Errorf("added twice: %v", err)
	}
	if err := s.Add(office, true); err != nil || len(s.Contexts) != 2 {
		t.Errorf("replaced: %v, %d contexts", err, len(s.Contexts))
	}
	if err := s.Remove("home"); err != nil || s.Current != "" {
		t.Errorf("removed the current one: %v, current %q", err, s.Current)
	}
	if err := errors.Join(s.Remove("home"), s.Use("home")); !errors.Is(err, ErrUnknown) {
		t.Errorf("unknown: %v", err)
	}
}

// Invalid content is rejected with its line number.
func TestStrict(t *testing.T) {
	for text, want := range map[string]string{
		"contexts:\n- name: a\n  admin: h:1\n  tokenfile: /x\n":                                 "line 4",
		"current: b\ncontexts:\n- {name: a, admin: 'h:1'}\n":                                    "line 1",
		"contexts:\n- {name: a, admin: 'h:1'}\n- {name: a, admin: 'h:2'}\n":                     "line 3",
		"contexts:\n- {name: a}\n":                                                              "line 2",
		"contexts:\n- {name: A b, admin: 'h:1'}\n":                                              "line 2",
		"contexts:\n- {name: a, admin: 'h:1', fingerprint: 12}\n":                               "64 hexadecimal",
		"contexts:\n- {name: a, admin: 'h:1', token_file: x}\n":                                 "absolute",
		"contexts:\n- {name: a, admin: 'ftp://h'}\n":                                            "neither HOST:PORT",
		"contexts:\n- {name: a, admin: 'http://u:p@h'}\n":                                       "neither HOST:PORT",
		"contexts:\n- {name: a, admin: 'http://h', ca_file: /c}\n":                              "without TLS",
		"contexts:\n- {name: a, admin: 'h:1', ca_file: /c, fingerprint: " + fingerprint + "}\n": "both",
		"contexts: []\n---\ncontexts: []\n":                                                     "more than one document",
		"x: &x {contexts: [{name: a, admin: ''}]}\n<<: *x\n":                                    "line",
	} {
		path := filepath.Join(t.TempDir(), "c.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Read(path)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: %v, want %q and the file", text, err, want)
		}
	}
}

func TestMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(path, []byte("contexts: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, mode := range []os.FileMode{0o640, 0o604, 0o620} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(path); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "chmod 600") {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}

// FuzzParse checks that any file is either parsed or rejected, and that parsed contexts survive a
// round trip.
func FuzzParse(f *testing.F) {
	f.Add([]byte("current: a\ncontexts:\n- {name: a, admin: 'h:1'}\n"))
	f.Add([]byte("x: &x {contexts: [{name: a}]}\n<<: *x\n"))
	f.Add([]byte("contexts: &a [*a]\n"))

	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parse(b)
		if err != nil {
			return
		}
		path := filepath.Join(t.TempDir(), "c.yaml")
		if err := Write(path, s); err != nil {
			t.Fatalf("%q is read, and not written: %v", b, err)
		}
		if again, err := Read(path); err != nil || len(again.Contexts) != len(s.Contexts) || again.Current != s.Current {
			t.Fatalf("%+v is read back as %+v, %v", s, again, err)
		}
	})
}
