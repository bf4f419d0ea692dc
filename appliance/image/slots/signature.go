package slots

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

var (
	// ErrUnsigned means that no trusted key has signed an update file. Overrides.Unsigned overrides
	// it.
	ErrUnsigned = errors.New("the update file is not signed by a key that this appliance trusts")
	// ErrKey means that a key is malformed.
	ErrKey = errors.New("key of updates")
)

// keyHead is the prefix of a public key's text form.
const keyHead = "ed25519:"

// PublicKey is an Ed25519 key (RFC 8032) that verifies the signatures of update files.
type PublicKey struct{ key ed25519.PublicKey }

// ParseKey parses a public key, which is "ed25519:" followed by 32 bytes in base64.
func ParseKey(text string) (PublicKey, error) {
	coded, found := strings.CutPrefix(text, keyHead)
	b, err := base64.StdEncoding.DecodeString(coded)
	if !found || err != nil || len(b) != ed25519.PublicKeySize {
		return PublicKey{}, fmt.Errorf("%w: %q, want %s and %d bytes in base64", ErrKey, text, keyHead, ed25519.PublicKeySize)
	}
	return PublicKey{b}, nil
}

// ParseKeys parses one public key per line. It skips empty lines and lines that start with #.
func ParseKeys(text string) ([]PublicKey, error) {
	var out []PublicKey
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		k, err := ParseKey(line)
		if err != nil {
			return nil, err
		}
		out = append(out, k)
	}

	return out, nil
}

// String returns the key in the form that ParseKey accepts.
func (k PublicKey) String() string { return keyHead + base64.StdEncoding.EncodeToString(k.key) }

// Name returns the key ID used in signatures: the first 8 bytes of the key's SHA-256, in
// hexadecimal.
func (k PublicKey) Name() string {
	sum := sha256.Sum256(k.key)
	return hex.EncodeToString(sum[:8])
}

// Signature is the signature of a Manifest.
type Signature struct {
	Key   string `json:"key"`     // name of the public key
	Bytes []byte `json:"ed25519"` // 64 bytes
}

// statement returns the bytes that are signed: the version and the digest of each part. It has its
// own format, so that it does not depend on the manifest's JSON encoding and cannot be confused
// with other data signed by the same key.
func (m *Manifest) statement() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "weir appliance update\nformat %d\nversion %s\n", m.Format, m.Version)
	for _, name := range slices.Sorted(maps.Keys(m.Files)) {
		fmt.Fprintf(&b, "%s %d %s\n", name, m.Files[name].Bytes, strings.ToLower(m.Files[name].SHA256))
	}
	return []byte(b.String())
}

// sign puts a signature into the manifest.
func (m *Manifest) sign(key ed25519.PrivateKey) {
	public := PublicKey{key.Public().(ed25519.PublicKey)}
	m.Signature = &Signature{Key: public.Name(), Bytes: ed25519.Sign(key, m.statement())}
}

// Verify checks that one of keys has signed the manifest, and returns ErrUnsigned if none has. If
// the signature names one of keys but is invalid, the file is damaged or was tampered with, and
// Verify returns ErrUpdate.
func (m *Manifest) Verify(keys []PublicKey) error {
	if m.Signature == nil {
		return fmt.Errorf("%w: it has no signature%s", ErrUnsigned, known(keys))
	}

	for _, k := range keys {
		if k.Name() != m.Signature.Key {
			continue
		}
		if !ed25519.Verify(k.key, m.statement(), m.Signature.Bytes) {
			return fmt.Errorf("%w: version %s has a signature by key %s that does not match its content: it is damaged, or was changed", ErrUpdate, m.Version, m.Signature.Key)
		}
		return nil
	}

	return fmt.Errorf("%w: it is signed by key %s%s", ErrUnsigned, m.Signature.Key, known(keys))
}

func known(keys []PublicKey) string {
	if len(keys) == 0 {
		return ", and the appliance trusts none (update_keys in its settings, or the image's own)"
	}
	var names []string
	for _, k := range keys {
		names = append(names, k.Name())
	}
	return ", trusted is " + strings.Join(names, ", ")
}
