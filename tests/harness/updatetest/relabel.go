package updatetest

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/image/slots"
)

// Relabel copies the update file in dir with a new version, replacing the parts in other. If key
// names a file, it signs the update.
func Relabel(t *testing.T, dir, version, key string, other map[string][]byte) string {
	t.Helper()
	f, err := os.Open(filepath.Join(dir, "weir.update"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	r := tar.NewReader(f)
	var m slots.Manifest
	files, names := map[string][]byte{}, []string{}
	for h, err := r.Next(); err == nil; h, err = r.Next() {
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}

		if h.Name == slots.ManifestName {
			if err := json.Unmarshal(b, &m); err != nil {
				t.Fatal(err)
			}
			continue
		}

		if x, found := other[h.Name]; found {
			b = x
		} else if h.Name == "entry.cfg" {
			b = bytes.ReplaceAll(b, []byte(m.Version), []byte(version))
		}

		sum := sha256.Sum256(b)
		files[h.Name], m.Files[h.Name] = b, slots.Part{Bytes: int64(len(b)), SHA256: hex.EncodeToString(sum[:])}
		names = append(names, h.Name)
	}

	m.Version, m.Signature = version, nil
	manifest, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}

	files[slots.ManifestName] = manifest
	path := filepath.Join(t.TempDir(), "update")
	out, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}

	w := tar.NewWriter(out)
	for _, name := range append([]string{slots.ManifestName}, names...) {
		if err := w.WriteHeader(&tar.Header{
			Name:   name,
			Size:   int64(len(files[name])),
			Mode:   0o644,
			Format: tar.FormatUSTAR,
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(files[name]); err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(w.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}

	if key != "" {
		if _, err := slots.Sign(path, key); err != nil {
			t.Fatal(err)
		}
	}

	return path
}
