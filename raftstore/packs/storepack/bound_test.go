package storepack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/pack"
)

// encryptedObject builds the same object as object, encrypted, and opens a store that reads it.
func encryptedObject(t *testing.T, ring *keys.Ring, nonce Nonce) ([]byte, uint32, *Catalogue) {
	t.Helper()
	s, err := ring.Encrypter(t.Context(), ident.GroupID{UUID: ident.UUID{1}})
	if err != nil {
		t.Fatal(err)
	}
	return objectOf(t, &Builder{Encrypter: s, Bound: &nonce}, nonce, rand.New(rand.NewPCG(1, 2)))
}

// TestEncryptedObject reads an encrypted object by its catalogue. It contains no plaintext, every
// changed byte is detected, and a frame is rejected at another offset or in another object.
func TestEncryptedObject(t *testing.T) {
	ring := keystest.Ring(t, vfs.NewMem(), "keys")
	content, at, want := encryptedObject(t, ring, Nonce{9})
	other, _, _ := encryptedObject(t, ring, Nonce{8})

	got, err := ParseCatalogue(content[at:], at, ring)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("catalogue %+v, %v; want %+v", got, err, want)
	}
	if err := CheckObject(content, at, ring, nil); err != nil {
		t.Fatal(err)
	}

	remote := &memoryRemote{
		content: content,
		cache:   map[uint32][]byte{},
		ring:    ring,
		nonces:  map[uint32]Nonce{1 | Shared: {9}, 2 | Shared: {8}},
	}

	s, err := Open(t.TempDir(), Options{Remote: remote, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	clear, _, plain := object(t)
	for i, f := range got.Frames {
		frame, err := s.ReadUncached(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len})
		if err != nil || !reflect.DeepEqual(frame.Head, f.Head) {
			t.Fatalf("frame at %d: %v", f.At, err)
		}

		p := plain.Frames[i]
		fr, err := pack.ParseFrame(clear[p.At:p.At+p.Len], p.At)
		if err != nil {
			t.Fatal(err)
		}

		for _, piece := range [][]byte{fr.Payload[:24], frame.Data[:32]} {
			if bytes.Contains(content, piece) {
				t.Fatalf("frame at %d is in the object in the clear", f.At)
			}
		}

		if _, err := s.ReadUncached(Ref{
			Pack: 2 | Shared,
			At:   f.At,
			Len:  f.Len,
		}); !errors.Is(err, ErrDamaged) || !errors.Is(err, keys.ErrDamaged) {
			t.Errorf("a frame of another object: %v", err)
		}
	}

	swapped(t, s, remote, content, other, got)
	f := got.Frames[1]
	for i := f.At; i < f.At+f.Len; i += 97 {
		content[i] ^= 0x10
		if _, err := s.ReadUncached(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len}); !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d flipped: %v", i, err)
		}
		content[i] ^= 0x10
	}

	if _, err := ParseCatalogue(content[at:], at, nil); !errors.Is(err, keys.ErrKey) || errors.Is(err, ErrDamaged) {
		t.Errorf("without a ring: %v", err)
	}
}

// swapped checks that intact frames with valid checksums are rejected in the place of other frames.
func swapped(t *testing.T, s *Store, remote *memoryRemote, content, other []byte, c *Catalogue) {
	t.Helper()
	f := c.Frames[0]
	for _, g := range c.Frames[1:] {
		moved := bytes.Clone(content)
		copy(moved[f.At:], content[g.At:g.At+g.Len])
		remote.content = moved
		if _, err := s.ReadUncached(Ref{
			Pack: 1 | Shared,
			At:   f.At,
			Len:  g.Len,
		}); !errors.Is(err, ErrDamaged) || !errors.Is(err, keys.ErrDamaged) {
			t.Errorf("the frame at %d read at %d: %v", g.At, f.At, err)
		}
	}

	remote.content = other
	if _, err := s.ReadUncached(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len}); !errors.Is(err, ErrDamaged) {
		t.Errorf("the frame at %d of another object: %v", f.At, err)
	}

	remote.content = content
	if _, err := s.ReadUncached(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len}); err != nil {
		t.Error(err)
	}
}

// FuzzBound checks that the object reader never accepts a forged frame.
func FuzzBound(f *testing.F) {
	ring := keystest.Ring(f, vfs.NewMem(), "keys")
	s, err := ring.Encrypter(f.Context(), ident.GroupID{UUID: ident.UUID{1}})
	if err != nil {
		f.Fatal(err)
	}

	nonce := Nonce{9}
	content, _, c := objectOf(f, &Builder{Encrypter: s, Bound: &nonce}, nonce, rand.New(rand.NewPCG(1, 2)))
	own := map[string]bool{}
	for _, p := range c.Frames {
		fr, err := pack.ParseFrame(content[p.At:p.At+p.Len], p.At)
		if err != nil {
			f.Fatal(err)
		}
		own[string(fr.Payload)] = true
		f.Add(fr.Payload, p.At)
	}

	f.Add([]byte{TypeRaw}, uint32(pack.HeaderBytes))
	f.Add(append([]byte{TypeCatalogue}, make([]byte, keys.Overhead)...), uint32(pack.HeaderBytes))

	f.Fuzz(func(t *testing.T, payload []byte, at uint32) {
		if len(payload) > pack.MaxBytes/2 {
			return
		}

		b := pack.AppendFrame(nil, TypeBound, payload)
		fr, err := decodeShared(b, Ref{
			Pack: 1 | Shared,
			At:   at,
			Len:  uint32(len(b)),
		}, ring, nil, func() (Nonce, error) { return nonce, nil })
		if err == nil && (!own[string(payload)] || len(fr.Data) != len(fr.Blocks)*leaf.BlockSize) {
			t.Fatalf("%d bytes were taken for a frame at %d", len(payload), at)
		}
	})
}
