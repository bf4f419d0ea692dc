package storepack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// object builds an object with frames of two volumes at two points.
func object(tb testing.TB) ([]byte, uint32, *Catalogue) {
	tb.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	return objectOf(tb, &Builder{}, Nonce{9}, rng)
}

func objectOf(tb testing.TB, b *Builder, nonce Nonce, rng *rand.Rand) ([]byte, uint32, *Catalogue) {
	tb.Helper()
	c := &Catalogue{
		Group:   ident.GroupID{UUID: ident.UUID{1}},
		Nonce:   nonce,
		Volumes: []ident.VolumeID{{UUID: ident.UUID{2}}, {UUID: ident.UUID{3}}},
	}

	for volume := range uint32(2) {
		for point := range uint64(2) {
			b.Start(volume, point+5)

			for slot := range uint64(9) {
				blocks := []Block{{Index: 1}}
				for i := range 3 {
					data := make([]byte, leaf.BlockSize)
					for j := range 100 {
						data[j] = byte(rng.Uint32())
					}
					blocks = append(blocks, Block{
						Index: uint8(3 + i),
						Class: classify.SmallData,
						Leaf:  leaf.Key{}.Of(data),
						Data:  data,
					})
				}

				b.Add(slot*3, blocks)
			}
		}
	}

	content, at, err := b.Object(c)
	if err != nil {
		tb.Fatal(err)
	}
	return content, at, c
}

// memoryRemote is one object in memory, and a cache.
type memoryRemote struct {
	content []byte
	cache   map[uint32][]byte
	fetches int
	end     uint32
	ring    *keys.Ring
	nonces  map[uint32]Nonce
}

func (m *memoryRemote) Cached(_ uint32, off, _ uint32) []byte { return m.cache[off] }
func (m *memoryRemote) Fetch(_ uint32, off, n uint32) ([]byte, error) {
	m.fetches++
	return bytes.Clone(m.content[off : off+n]), nil
}
func (m *memoryRemote) End(uint32) uint32              { return m.end }
func (m *memoryRemote) Nonce(no uint32) (Nonce, error) { return m.nonces[no], nil }
func (m *memoryRemote) Open(encrypted, with []byte) ([]byte, error) {
	return m.ring.Open(encrypted, with)
}
func (m *memoryRemote) SetCached(_ uint32, off uint32, b []byte) {
	if m.cache[off] = b; b == nil {
		delete(m.cache, off)
	}
}

// TestObject reads an object back by its catalogue. The reader of a frame detects every flipped bit
// in it.
func TestObject(t *testing.T) {
	content, at, want := object(t)
	got, err := ParseCatalogue(content[at:], at, nil)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("catalogue %+v, %v; want %+v", got, err, want)
	}
	if kind, err := pack.Open(content, pack.Sum(content)); err != nil || kind != pack.Store {
		t.Fatalf("object is a pack of kind %v, %v", kind, err)
	}

	remote := &memoryRemote{content: content, cache: map[uint32][]byte{}}
	s, err := Open(t.TempDir(), Options{Remote: remote, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	for _, f := range got.Frames {
		frame, err := s.Read(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len})
		if err != nil || !reflect.DeepEqual(frame.Head, f.Head) {
			t.Fatalf("frame at %d: %v", f.At, err)
		}
	}

	f := got.Frames[1]
	ref, fetched := Ref{Pack: 1 | Shared, At: f.At, Len: f.Len}, remote.fetches
	s.cache.drop(ref.Pack)

	if _, err := s.Read(ref); err != nil || remote.fetches != fetched {
		t.Errorf("a cached frame: %v, fetched %d times", err, remote.fetches-fetched)
	}

	s.cache.drop(ref.Pack)
	remote.cache[f.At][20] ^= 1
	if _, err := s.Read(ref); err != nil || remote.fetches != fetched+1 {
		t.Errorf("a frame that the cache has damaged: %v, fetched %d times", err, remote.fetches-fetched)
	}

	for i := f.At; i < f.At+f.Len; i++ {
		content[i] ^= 0x10
		if _, err := s.ReadUncached(ref); !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d flipped: %v", i, err)
		}
		content[i] ^= 0x10
	}
}

// A frame with a valid checksum is rejected if its content does not match its leaves.
func TestLeavesAreCompared(t *testing.T) {
	var b Builder
	b.Start(0, 1)
	b.Add(0, []Block{{Index: 0, Leaf: 7, Data: bytes.Repeat([]byte{1}, leaf.BlockSize)}})
	content, at, err := b.Object(&Catalogue{Volumes: make([]ident.VolumeID, 1)})
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckObject(content, at, nil, nil); !errors.Is(err, ErrFrame) {
		t.Errorf("content with another leaf: %v", err)
	}
}

// FuzzCatalogue checks that every catalogue that the decoder accepts survives a round trip.
func FuzzCatalogue(f *testing.F) {
	content, at, c := object(f)
	f.Add(content[at+pack.FrameHeadBytes:], at)
	f.Add(c.append(nil), uint32(1<<20))
	f.Add((&Catalogue{}).append(nil), uint32(pack.HeaderBytes))
	f.Add(unhex(f, catalogueFixture), uint32(pack.HeaderBytes))

	f.Fuzz(func(t *testing.T, b []byte, end uint32) {
		if end < pack.HeaderBytes || end > pack.MaxBytes {
			return
		}
		c, err := decodeCatalogue(b, end)
		if err != nil {
			return
		}
		again, err := decodeCatalogue(c.append(nil), end)
		if err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("written and read again: %+v, %v; want %+v", again, err, c)
		}
	})
}
