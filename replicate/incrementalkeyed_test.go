package replicate

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
	"github.com/weirstor/weir/replicate/chain"
)

// pointContent is the Content of a provider in memory.
type pointContent struct {
	Content
	provider *pointtest.Provider
}

func (c pointContent) Source(p ident.Point, v chain.VolumeState, near blocksync.Reader) *blocksync.Source {
	return blocksync.SourceAt(c.provider, p, v, near)
}

// A failback follows a group through its conversion, while hosts only exchange colliding blocks.
// The local content always has the wrong ones.
func TestRestoreFollowsConversion(t *testing.T) {
	a, b := leaftest.Colliding(t)
	other := make([]byte, 300*leaf.BlockSize)
	rand.NewChaCha8([32]byte{}).Read(other)
	versions := [][]byte{slices.Concat(a, other, b, other[:512]), slices.Concat(b, other, a, other[:512])}

	provider, key, dir := new(pointtest.Provider), leaf.NewKey(), t.TempDir()
	var want, wrong []byte
	var rereads int
	opt := RestoreOptions{
		Content:   pointContent{provider: provider},
		Dir:       dir,
		Intercept: intercept.Options{LogBudget: 64 << 20},
		Near:      func(_ ident.VolumeID, p []byte, off int64) bool { return copy(p, wrong[off:]) == len(p) },
		Report: func(step string, done, total int64) {
			if step == StepRereading && done == total {
				rereads++
			}
		},
	}

	s := NewIncrementalRestore(opt)
	defer func() { s.Close() }()

	for i, scheme := range []leaf.Scheme{{}, {}, {}, key.Below(100), key.Below(100), key.Scheme(), key.Scheme()} {
		if i == 2 { // without a list of changes
			s.Close()
			s = NewIncrementalRestore(opt)
		}

		want, wrong = versions[i%2], versions[1-i%2]
		provider.Scheme = scheme
		point, err := RetainedPointOf(provider.Commit(map[string][]byte{"v": want}))
		if err != nil {
			t.Fatal(err)
		}

		rereads = 0
		if err := s.Advance(t.Context(), Head{Point: point.Point, Volumes: point.Volumes}); err != nil {
			t.Fatal(err)
		}

		got := make([]byte, len(want))
		if err := s.into.ReadAt(0, got, 0); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("at point %d, the directory has other content: %v", i, err)
		}
		if i > 2 && rereads > 0 {
			t.Errorf("for point %d, everything was read again", i)
		}
	}

	if err := s.into.Finish(); err != nil {
		t.Fatal(err)
	}

	g, err := intercept.Open(dir, opt.Intercept)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()

	v, got := g.Volumes()[0], make([]byte, len(want))
	if err := v.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) || v.Scheme() != key.Scheme() {
		t.Errorf("the group has other content, or the scheme %v: %v", v.Scheme(), err)
	}
}
