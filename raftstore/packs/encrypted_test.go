package packs

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/pack"
)

const secret = "what nobody may read on this disk"

// secretPacks returns a small and a large pack that both contain secret.
func secretPacks(t *testing.T) []pack.Pack {
	return []pack.Pack{makePack(t, secret), makePack(t, secret+strings.Repeat("x", 2*landedBytesMax))}
}

// An encrypting store keeps no plaintext on disk, and its packs read back whole and by frame, also
// after a restart. Older unencrypted packs stay readable.
func TestEncrypted(t *testing.T) {
	fs := vfs.NewMem()
	before := makePack(t, "from before")
	put(t, open(t, fs, Options{}), before)

	ring := keystest.Ring(t, fs, "keys")
	packs := secretPacks(t)
	s := open(t, fs, Options{Keys: ring})
	for _, p := range packs {
		put(t, s, p)
	}

	keystest.Grep(t, fs, "packs", secret)
	if !keystest.Holds(t, fs, "packs", "from before") {
		t.Error("the pack from before is not where this test looks")
	}

	for range 2 {
		for _, p := range append([]pack.Pack{before}, packs...) {
			if b, err := s.Get(p.ID); err != nil || !bytes.Equal(b, p.Bytes) {
				t.Fatalf("got %d bytes, %v", len(b), err)
			}
			fr, err := s.ReadFrame(p.ID, pack.HeaderBytes)
			if err != nil || !bytes.Contains(p.Bytes, fr.Payload) {
				t.Fatalf("frame: %v", err)
			}
		}

		for _, r := range s.List() {
			if b, err := s.Get(r.ID); err != nil || len(b) != int(r.Size) {
				t.Errorf("listed with %d bytes: %d, %v", r.Size, len(b), err)
			}
		}

		s = open(t, fs, Options{Keys: ring})
	}

	for _, p := range packs {
		remove(t, s, p.ID)
	}

	if n, _ := open(t, fs, Options{Keys: ring}).Usage(); n != 1 {
		t.Errorf("%d packs are left", n)
	}
}

// Packs that cannot be decrypted are reported with their group and key, not treated as damaged.
// With the key they are all readable.
func TestEncryptedWithoutKey(t *testing.T) {
	fs := vfs.NewMem()
	ring := keystest.Ring(t, fs, "keys")
	packs := secretPacks(t)
	s := open(t, fs, Options{Keys: ring})
	for _, p := range packs {
		put(t, s, p)
	}

	encrypter, err := ring.Encrypter(t.Context(), group)
	if err != nil {
		t.Fatal(err)
	}

	for name, other := range map[string]*keys.Ring{"no ring": nil, "another ring": keystest.Ring(t, fs, "other")} {
		s := open(t, fs, Options{Keys: other, segmentBytes: 4096})
		for _, p := range packs {
			_, err := s.Get(p.ID)
			if !errors.Is(err, keys.ErrKey) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), group.String()) ||
				!strings.Contains(err.Error(), encrypter.Key().String()) {
				t.Errorf("%s: %v", name, err)
			}
			if !s.Has(p.ID) {
				t.Errorf("%s: the pack counts as damaged", name)
			}
		}
	}

	s = open(t, fs, Options{Keys: ring})
	for _, p := range packs {
		if b, err := s.Get(p.ID); err != nil || !bytes.Equal(b, p.Bytes) {
			t.Errorf("with the key again: %v", err)
		}
	}
}

// A flipped bit in an encrypted pack counts as damage, and a good copy replaces the pack.
func TestEncryptedDamage(t *testing.T) {
	fs := vfs.NewMem()
	ring := keystest.Ring(t, fs, "keys")
	s := open(t, fs, Options{Keys: ring})
	for _, p := range secretPacks(t) {
		put(t, s, p)
		spoil(t, s, p.ID, func(b []byte) []byte { b[len(b)/2] ^= 4; return b })
		if _, err := s.Get(p.ID); !errors.Is(err, ErrDamaged) || s.Has(p.ID) {
			t.Errorf("a flipped bit: %v", err)
		}
		put(t, s, p)
		if b, err := s.Get(p.ID); err != nil || !bytes.Equal(b, p.Bytes) {
			t.Errorf("put again: %v", err)
		}
	}

	keystest.Grep(t, fs, "packs", secret)
}

// Packs that move when log segments are compacted stay encrypted and readable, and are not
// re-encrypted.
func TestEncryptedMoves(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs, Options{Keys: keystest.Ring(t, fs, "keys"), segmentBytes: 4096})
	rng := rand.New(rand.NewPCG(1, 2))
	var kept []pack.Pack
	for i := range 400 {
		p := makePack(t, fmt.Sprint(secret, i))
		put(t, s, p)
		if i%20 == 0 {
			kept = append(kept, p)
		} else {
			remove(t, s, p.ID)
		}
		if rng.IntN(100) == 0 {
			s = open(t, fs, Options{Keys: s.opt.Keys, segmentBytes: 4096})
		}
	}

	if size := s.LandingBytes(); size > 400*600/2 {
		t.Errorf("the log has %d bytes for %d packs", size, len(kept))
	}

	for _, p := range kept {
		if b, err := s.Get(p.ID); err != nil || !bytes.Equal(b, p.Bytes) {
			t.Errorf("%v", err)
		}
	}

	keystest.Grep(t, fs, "packs", secret)
}
