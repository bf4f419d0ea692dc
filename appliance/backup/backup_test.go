package backup

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func sample(t testing.TB) (dir string, archive []byte) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{
		"gateway.json":    "{}",
		"certs/ca/ca.key": "secret",
		"hooks/start":     "#!/bin/sh\n",
		"groups/main/log": "data",
		"lock":            "",
	} {
		p := filepath.Join(dir, name)
		mode := fs.FileMode(0o600)
		if name == "hooks/start" {
			mode = 0o700
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(p), 0o700), os.WriteFile(p, []byte(text), mode)); err != nil {
			t.Fatal(err)
		}
	}

	var b bytes.Buffer
	if err := Save(&b, dir, "", time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	return dir, b.Bytes()
}

func TestBackup(t *testing.T) {
	_, archive := sample(t)
	to := filepath.Join(t.TempDir(), "new")
	names, err := Load(bytes.NewReader(archive), to)
	if err != nil || len(names) != 3 {
		t.Fatalf("%v, %v", names, err)
	}
	if b, err := os.ReadFile(filepath.Join(to, "certs/ca/ca.key")); err != nil || string(b) != "secret" {
		t.Errorf("%q, %v", b, err)
	}
	if st, err := os.Stat(filepath.Join(to, "hooks/start")); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", st, err)
	}
	if _, err := os.Stat(filepath.Join(to, "groups")); err == nil {
		t.Error("data is in the backup")
	}
	if _, err := Load(bytes.NewReader(archive), to); !errors.Is(err, ErrInUse) {
		t.Errorf("over a configuration: %v", err)
	}
	if err := Save(new(bytes.Buffer), t.TempDir(), "", time.Now()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of nothing: %v", err)
	}
}

// TestDamagedBackups corrupts and truncates a backup at many offsets. Loading must fail or return
// exactly the saved content.
func TestDamagedBackups(t *testing.T) {
	_, archive := sample(t)
	for i := 0; i < len(archive); i += 7 {
		for _, b := range [][]byte{archive[:i], append(append(bytes.Clone(archive[:i]), archive[i]^0x20), archive[i+1:]...)} {
			c, err := read(bytes.NewReader(b))
			if err != nil {
				continue
			}
			if len(c.Files) != 3 || string(c.Files[1].data) != "secret" && string(c.Files[0].data) != "secret" {
				t.Fatalf("byte %d of %d: read %+v", i, len(archive), c)
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	_, archive := sample(f)
	f.Add(archive)

	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := read(bytes.NewReader(b))
		if err != nil {
			return
		}
		for _, x := range c.Files {
			if !filepath.IsLocal(x.Name) {
				t.Errorf("file %q", x.Name)
			}
		}
	})
}

// Certificates outside the data directory are included in the backup, and restored to the default
// location.
func TestBackupOfCertificatesElsewhere(t *testing.T) {
	dir, _ := sample(t)
	elsewhere := filepath.Join(t.TempDir(), "pki")
	if err := os.Rename(filepath.Join(dir, "certs"), elsewhere); err != nil {
		t.Fatal(err)
	}

	var b bytes.Buffer
	if err := Save(&b, dir, elsewhere, time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}

	to := filepath.Join(t.TempDir(), "new")
	if _, err := Load(&b, to); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(to, "certs/ca/ca.key")); err != nil || string(b) != "secret" {
		t.Errorf("%q, %v", b, err)
	}
}
