package storepack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/testenv"
)

// slowRemote counts fetches of in-memory objects, and fails those that fail selects.
type slowRemote struct {
	memoryRemote
	mu     sync.Mutex
	calls  int
	longer int // fetches longer than any frame
	bytes  int64
	fail   func(n uint32) bool
}

var errFetch = errors.New("injected")

func (r *slowRemote) Cached(uint32, uint32, uint32) []byte { return nil }
func (r *slowRemote) SetCached(uint32, uint32, []byte)     {}
func (r *slowRemote) Fetch(_ uint32, off, n uint32) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.calls++
	r.bytes += int64(n)
	if n >= aheadMin/2 {
		r.longer++
	}
	if off+n > r.end && n >= aheadMin/2 {
		return nil, errors.New("behind the frames")
	}
	if r.fail != nil && r.fail(n) {
		return nil, errFetch
	}
	return bytes.Clone(r.content[off : off+n]), nil
}

// longObject returns an object of about 4 MiB.
func longObject(t *testing.T, rng *rand.Rand) ([]byte, uint32, *Catalogue) {
	t.Helper()
	var b Builder
	c := &Catalogue{Group: ident.GroupID{UUID: ident.UUID{1}}, Volumes: make([]ident.VolumeID, 1)}
	b.Start(0, 1)

	for slot := range uint64(64) {
		var blocks []Block
		for i := range SlotBlocks {
			data := make([]byte, leaf.BlockSize)
			for j := 0; j < len(data); j += 8 {
				data[j], data[j+1] = byte(rng.Uint32()), byte(rng.Uint32())
			}
			blocks = append(blocks, Block{Index: uint8(i), Class: classify.LargeData, Leaf: leaf.Key{}.Of(data), Data: data})
		}
		b.Add(slot, blocks)
	}

	content, at, err := b.Object(c)
	if err != nil {
		t.Fatal(err)
	}
	return content, at, c
}

func openAhead(t *testing.T, r Remote) *Store {
	t.Helper()
	s, err := Open(t.TempDir(), Options{Remote: r, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// TestReadAhead reads an object's frames sequentially, with concurrent readers at different
// positions, and out of order. The data must be correct, sequential reads must need few fetches
// that stay within the frames, and little extra may be fetched.
func TestReadAhead(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	content, at, c := longObject(t, rng)
	remote := &slowRemote{memoryRemote: memoryRemote{content: content, end: at}}
	s := openAhead(t, remote)
	read := func(no uint32, f *FrameAt) {
		t.Helper()
		got, err := s.Read(Ref{Pack: no | Shared, At: f.At, Len: f.Len})
		if err != nil || !reflect.DeepEqual(got.Head, f.Head) {
			t.Errorf("frame at %d: %v", f.At, err)
		}
	}

	for i := range c.Frames {
		read(1, &c.Frames[i])
	}

	if remote.calls > len(c.Frames)/4 || remote.longer == 0 || remote.bytes > int64(len(content))*5/4 {
		t.Errorf("%d frames of %d bytes in order: %d calls, %d of them long, %d bytes", len(c.Frames), len(content), remote.calls, remote.longer, remote.bytes)
	}

	remote.calls, remote.longer = 0, 0
	for range 200 {
		read(2, &c.Frames[rng.IntN(len(c.Frames)/4)*4])
		if rng.IntN(8) == 0 {
			s.Forget(2 | Shared)
		}
	}

	var wg sync.WaitGroup
	for no := range uint32(6) {
		wg.Go(func() {
			for i := range c.Frames {
				if i%7 != int(no) { // skip some frames, as if they were dead
					read(10+no/2, &c.Frames[i])
				}
			}
		})
	}

	wg.Wait()
}

// TestReadAheadFails fails or corrupts the long fetches. Frames are then fetched singly, and
// failures of those fetches are reported.
func TestReadAheadFails(t *testing.T) {
	content, at, c := longObject(t, rand.New(rand.NewPCG(1, 1)))
	remote := &slowRemote{memoryRemote: memoryRemote{content: content, end: at}, fail: func(n uint32) bool { return n >= aheadMin/2 }}
	s := openAhead(t, remote)
	for _, f := range c.Frames {
		if _, err := s.Read(Ref{Pack: 1 | Shared, At: f.At, Len: f.Len}); err != nil {
			t.Fatalf("frame at %d: %v", f.At, err)
		}
	}

	remote.mu.Lock() // a read-ahead may still be running
	remote.fail = func(n uint32) bool { return n < aheadMin/2 }
	remote.mu.Unlock()

	failed := 0
	for _, f := range c.Frames {
		if _, err := s.Read(Ref{Pack: 2 | Shared, At: f.At, Len: f.Len}); errors.Is(err, errFetch) {
			failed++
		} else if err != nil {
			t.Fatalf("frame at %d: %v", f.At, err)
		}
	}

	if failed > aheadAfter {
		t.Errorf("%d frames were read by themselves, want at most %d", failed, aheadAfter)
	}

	remote.mu.Lock()
	remote.fail = nil
	content[c.Frames[20].At+50] ^= 1
	remote.mu.Unlock()

	for i, f := range c.Frames {
		if _, err := s.Read(Ref{Pack: 3 | Shared, At: f.At, Len: f.Len}); errors.Is(err, ErrDamaged) != (i == 20) {
			t.Errorf("frame %d: %v", i, err)
		}
	}
}
