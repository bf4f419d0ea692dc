package slots

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// newKey creates a key, and returns the public key and the path of the private key.
func newKey(t *testing.T) (PublicKey, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	k, err := NewKey(path)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := PublicOf(path); err != nil || again.String() != k.String() {
		t.Fatalf("the file holds %v, %v, want %v", again, err, k)
	}
	if i, err := os.Stat(path); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", i.Mode(), err)
	}
	if _, err := NewKey(path); !errors.Is(err, os.ErrExist) {
		t.Errorf("a key was overwritten: %v", err)
	}
	return k, path
}

// signedFile returns an update file that change modifies after signing. It is unsigned if key is
// "".
func signedFile(t *testing.T, key string, change func(m *Manifest, entries map[string][]byte)) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "update")
	if err := os.WriteFile(path, updateFile(t, "2", nil), 0o600); err != nil {
		t.Fatal(err)
	}
	if key == "" {
		return updateFile(t, "2", change)
	}

	m, err := Sign(path, key)
	if err != nil {
		t.Fatal(err)
	}

	if change == nil {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	return updateFile(t, "2", func(other *Manifest, entries map[string][]byte) {
		other.Signature = m.Signature
		change(other, entries)
	})
}

// An update is installed only if a trusted key signed it, or the operator allows an unsigned one.
func TestSigned(t *testing.T) {
	mine, key := newKey(t)
	other, otherKey := newKey(t)
	swap := func(m *Manifest, e map[string][]byte) {
		e["initrd"] = append([]byte("X"), e["initrd"][1:]...)
		m.Files["initrd"] = Part{int64(len(e["initrd"])), sumOf(e["initrd"])}
	}

	for name, x := range map[string]struct {
		key      string
		keys     []PublicKey
		change   func(m *Manifest, entries map[string][]byte)
		unsigned bool
		want     error
		says     string
	}{
		"signed":                  {key, []PublicKey{mine}, nil, false, nil, ""},
		"one key of two":          {key, []PublicKey{other, mine}, nil, false, nil, ""},
		"not signed":              {"", []PublicKey{mine}, nil, false, ErrUnsigned, "no signature"},
		"not signed, but wanted":  {"", []PublicKey{mine}, nil, true, nil, ""},
		"no key is trusted":       {key, nil, nil, false, ErrUnsigned, "trusts none"},
		"another key":             {otherKey, []PublicKey{mine}, nil, false, ErrUnsigned, other.Name()},
		"another key, but wanted": {otherKey, []PublicKey{mine}, nil, true, nil, ""},
		"a part is exchanged":     {key, []PublicKey{mine}, swap, false, ErrUpdate, "was changed"},
		"exchanged, and wanted":   {key, []PublicKey{mine}, swap, true, ErrUpdate, "was changed"},
		"another version's":       {key, []PublicKey{mine}, func(m *Manifest, _ map[string][]byte) { m.Version = "3" }, false, ErrUpdate, "was changed"},
		"a flipped bit":           {key, []PublicKey{mine}, func(m *Manifest, _ map[string][]byte) { m.Signature.Bytes[5] ^= 1 }, false, ErrUpdate, "was changed"},
		"a short signature":       {key, []PublicKey{mine}, func(m *Manifest, _ map[string][]byte) { m.Signature.Bytes = m.Signature.Bytes[:9] }, false, ErrUpdate, "was changed"},
		"an empty signature":      {key, []PublicKey{mine}, func(m *Manifest, _ map[string][]byte) { *m.Signature = Signature{} }, false, ErrUnsigned, "signed by key"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBoot(t, "weir.version=1")
			b.Keys = func() ([]PublicKey, error) { return x.keys, nil }
			_, err := b.Install(t.Context(), bytes.NewReader(signedFile(t, x.key, x.change)), Overrides{Unsigned: x.unsigned})
			if !errors.Is(err, x.want) || err != nil && !strings.Contains(err.Error(), x.says) {
				t.Errorf("installed: %v, want %v with %q", err, x.want, x.says)
			}
			want := Env{Current: "1", Next: "2"}
			if x.want != nil {
				want.Next = ""
			}
			b.wants(t, want)
		})
	}
}

// Signing again with the same key gives the same bytes, and another key replaces the signature.
func TestSignTwice(t *testing.T) {
	_, key := newKey(t)
	other, otherKey := newKey(t)
	path := filepath.Join(t.TempDir(), "update")
	if err := os.WriteFile(path, updateFile(t, "2", nil), 0o600); err != nil {
		t.Fatal(err)
	}

	var files [][]byte
	for _, k := range []string{key, key, otherKey, key} {
		m, err := Sign(path, k)
		if err != nil {
			t.Fatal(err)
		}
		if (k == otherKey) != (m.Verify([]PublicKey{other}) == nil) {
			t.Errorf("signed by %+v", m.Signature)
		}

		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		files = append(files, b)
	}

	if !bytes.Equal(files[0], files[1]) || bytes.Equal(files[0], files[2]) || !bytes.Equal(files[0], files[3]) {
		t.Error("the bytes are not those of file and key alone")
	}
	if err := os.WriteFile(path, []byte("no update file"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Sign(path, key); !errors.Is(err, ErrUpdate) {
		t.Errorf("signed: %v", err)
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "no update file" {
		t.Errorf("it was changed: %q, %v", b, err)
	}
	if _, err := os.Stat(path + ".new"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left behind: %v", err)
	}
}

func TestKeys(t *testing.T) {
	k, _ := newKey(t)
	keys, err := ParseKeys("# of the image\n\n  " + k.String() + "  \n")
	if err != nil || len(keys) != 1 || keys[0].String() != k.String() {
		t.Errorf("%v, %v", keys, err)
	}

	for _, bad := range []string{"ed25519:", "ed25519:AAAA", "rsa:" + k.String()[8:], k.String() + "=", "x"} {
		if _, err := ParseKeys(bad); !errors.Is(err, ErrKey) {
			t.Errorf("%q: %v", bad, err)
		}
	}

	dir := t.TempDir()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	public, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string][]byte{
		"text":    []byte("x"),
		"public":  pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}),
		"damaged": pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: public}),
	} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := PublicOf(path); !errors.Is(err, ErrKey) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
