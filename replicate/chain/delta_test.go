package chain

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/testenv"
)

// changing returns encoded commits in which volumes are written, added, deleted and partial.
func changing(r *rand.Rand, n int) (commits [][]byte) {
	c := sampleCommit(r)
	for range n {
		for len(c.Volumes) < 12 || r.IntN(8) == 0 {
			c.Volumes = append(c.Volumes, VolumeState{
				Volume:    ident.VolumeID{UUID: ident.NewUUID()},
				Name:      "v",
				BlockSize: 512,
			})
		}

		i := r.IntN(len(c.Volumes))
		switch v := &c.Volumes[i]; r.IntN(8) {
		case 0:
			c.Volumes = slices.Delete(c.Volumes, i, i+1)
		case 1:
			c.Volumes[0].Partial = !c.Volumes[0].Partial
		default:
			v.State.Lo, v.Counts[0].HostBytes, v.Partial = r.Uint64N(2), r.Uint64N(2)<<40, false
		}

		c.End++
		commits = append(commits, c.Encode())
	}

	return commits
}

// Each commit can be reconstructed from the deltas, whichever of them were folded into their
// successors.
func TestDeltas(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	whole := changing(r, 150)
	slices.Reverse(whole)

	kept := slices.Clone(whole)
	for i := range len(whole) - 1 {
		kept[i] = Delta(whole[i], whole[i+1])
	}

	if all, short := len(bytes.Join(whole, nil)), len(bytes.Join(kept, nil)); short > all*2/3 {
		t.Errorf("%d bytes of deltas for %d", short, all)
	}

	for len(kept) > 1 {
		i := 1 + r.IntN(len(kept)-1)
		got, err := Expand(kept[i], slices.Values(kept[i+1:]))
		if err != nil || !bytes.Equal(got, whole[i]) {
			t.Fatalf("commit %d of %d comes back as another: %v", i, len(kept), err)
		}
		if kept[i-1], err = Expand(kept[i-1], slices.Values(kept[i:i+1])); err != nil {
			t.Fatal(err)
		}
		kept, whole = slices.Delete(kept, i, i+1), slices.Delete(whole, i, i+1)
	}
}

func FuzzExpand(f *testing.F) {
	commits := changing(rand.New(rand.NewPCG(1, 2)), 6)
	for i, c := range commits[1:] {
		f.Add(Delta(c, commits[i]), commits[i])
	}

	f.Fuzz(func(t *testing.T, delta, before []byte) {
		whole, err := Expand(delta, slices.Values([][]byte{before}))
		if err != nil && !errors.Is(err, ErrBadCommit) {
			t.Fatalf("error without sentinel: %v", err)
		}
		if _, err := DecodeCommit(whole); err != nil {
			return
		}
		if back, err := Expand(Delta(whole, before), slices.Values([][]byte{before})); err != nil || !bytes.Equal(back, whole) {
			t.Fatalf("a commit does not survive its delta: %v", err)
		}
	})
}

// Commits with and without a key follow each other, and each delta expands to its commit.
func TestDeltaOmitsKey(t *testing.T) {
	r, key := rand.New(rand.NewPCG(testenv.Seed(t), 0)), leaf.NewKey()
	before := sampleCommit(r)
	for range 500 {
		c := sampleCommit(r)
		if r.IntN(2) == 0 {
			c.Volumes = slices.Clone(before.Volumes)
		}
		for i := range c.Volumes {
			c.Volumes[i].Scheme = key.Below([]int64{0, 77, leaf.AllBlocks}[r.IntN(3)])
		}

		whole := c.Encode()
		delta := Delta(whole, before.Encode())
		expanded, err := Expand(delta, slices.Values([][]byte{before.Encode()}))
		if err != nil || !bytes.Equal(expanded, whole) {
			t.Fatalf("%+v after %+v: %v", c, before, err)
		}
		if got, err := DecodeCommit(whole); err != nil || !slices.Equal(got.Volumes, c.Volumes) {
			t.Fatalf("%+v became %+v: %v", c, got, err)
		}
		if !before.Key().IsZero() && bytes.Contains(delta, key.Bytes()) {
			t.Fatal("the delta repeats the key")
		}
		before = c
	}
}
