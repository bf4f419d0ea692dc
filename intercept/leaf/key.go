package leaf

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"weak"

	"github.com/zeebo/xxh3"
)

// KeyBytes is the size of a key: two keys of AES-128.
const KeyBytes = 32

// Key selects the function that computes leaves. The zero Key selects XXH3, which has no key, so
// that anybody can construct blocks with equal leaves. Keys can be compared with ==. Printing or
// logging a Key shows only its fingerprint, but MarshalText returns the secret.
type Key struct{ ciphers *ciphers }

type ciphers struct {
	secret [KeyBytes]byte
	gmac   cipher.AEAD
	final  cipher.Block
}

// interned maps each secret that is in use to a weak pointer to its ciphers, so that equal keys
// share them.
var interned sync.Map

// NewKey returns a random key.
func NewKey() Key {
	var secret [KeyBytes]byte
	rand.Read(secret[:])
	return keyOf(secret)
}

// KeyOf is the inverse of Key.Bytes.
func KeyOf(b []byte) (Key, error) {
	switch len(b) {
	case 0:
		return Key{}, nil
	case KeyBytes:
		return keyOf([KeyBytes]byte(b)), nil
	}
	return Key{}, fmt.Errorf("a leaf key has %d bytes, not %d", KeyBytes, len(b))
}

func keyOf(secret [KeyBytes]byte) Key {
	for {
		known, ok := interned.Load(secret)
		if !ok {
			c := newCiphers(secret)
			pointer := weak.Make(c)
			if known, ok = interned.LoadOrStore(secret, pointer); !ok {
				runtime.AddCleanup(c, func(p weak.Pointer[ciphers]) { interned.CompareAndDelete(secret, p) }, pointer)
				return Key{c}
			}
		}

		if c := known.(weak.Pointer[ciphers]).Value(); c != nil {
			return Key{c}
		}
		interned.CompareAndDelete(secret, known)
	}
}

func newCiphers(secret [KeyBytes]byte) *ciphers {
	// These calls fail only for other sizes of keys and blocks.
	first, _ := aes.NewCipher(secret[:KeyBytes/2])
	final, _ := aes.NewCipher(secret[KeyBytes/2:])
	gmac, _ := cipher.NewGCM(first)
	return &ciphers{secret: secret, gmac: gmac, final: final}
}

// IsZero reports whether k selects XXH3.
func (k Key) IsZero() bool { return k.ciphers == nil }

// Bytes returns the secret, or nil for the zero Key.
func (k Key) Bytes() []byte {
	if k.IsZero() {
		return nil
	}
	secret := k.ciphers.secret
	return secret[:]
}

// Fingerprint identifies k without revealing it. It is 0 for the zero Key.
func (k Key) Fingerprint() uint64 {
	if k.IsZero() {
		return 0
	}
	sum := sha256.Sum256(k.ciphers.secret[:])
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

func (k Key) String() string {
	if k.IsZero() {
		return "no key"
	}
	return fmt.Sprintf("key %016x", k.Fingerprint())
}

// LogValue implements slog.LogValuer.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, k.Bytes()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) error {
	b, err := hex.AppendDecode(nil, text)
	if err == nil {
		*k, err = KeyOf(b)
	}
	return err
}

// nonce is constant, which is safe only because the tag is never revealed.
var nonce [12]byte

// Of returns the leaf of block b, which is at most BlockSize bytes long. A short block is hashed as
// if padded with zeroes, so that growing a volume does not change its leaves. A block that is not
// all zeroes never has leaf 0.
func (k Key) Of(b []byte) Leaf {
	if IsZero(b) {
		return 0
	}

	if len(b) < BlockSize {
		whole := make([]byte, BlockSize)
		copy(whole, b)
		b = whole
	}

	if k.IsZero() {
		return Leaf(max(xxh3.Hash(b), 1))
	}

	tag := k.ciphers.gmac.Seal(nil, nonce[:], nil, b)
	k.ciphers.final.Encrypt(tag, tag)
	return Leaf(max(binary.LittleEndian.Uint64(tag), 1))
}

// Keys are the keys with which the leaves in a daemon's own files may have been computed.
type Keys []Key

// Verify reports whether l is the leaf of b with one of the keys, or with XXH3. That detects
// accidental damage. A decision to skip a write, or to take a block from another source, must use
// the exact Scheme, because whoever learns a keyed leaf can build a block whose XXH3 has that value.
func (keys Keys) Verify(b []byte, l Leaf) bool {
	if (Key{}).Of(b) == l { // XXH3 costs a tenth as much as the other function
		return true
	}
	for _, k := range keys {
		if k.Of(b) == l {
			return true
		}
	}
	return false
}
