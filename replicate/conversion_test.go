package replicate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/tests/testenv"
)

// admitter is the ConversionAdmitter of a store.
type admitter struct{ store *store }

func (a admitter) AdmitConversion(context.Context, ident.GroupID, uint64, int64) (leaf.Key, string, error) {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	return a.store.key, a.store.refusal, nil
}

// issueKey gives the store a new key, and restarts the shipper so that it converts the volumes.
func (r *rig) issueKey() {
	_ = r.halt()
	r.store.key, r.converts = leaf.NewKey(), true
	r.start()
}

func (r *rig) awaitConversion() {
	r.t.Helper()
	testenv.Eventually(r.t, "the volumes are converted", func() error {
		if slices.ContainsFunc(r.group.Volumes(), func(v *intercept.Volume) bool { return !v.Scheme().Keyed() }) {
			return fmt.Errorf("the shipper is %+v", r.ship.Status())
		}
		return nil
	})
}

// The store checks the state hash of every commit against its own content.
func TestConversionSendsNoContent(t *testing.T) {
	r := newRig(t)
	dense, sparse := r.volume("dense", 4<<20+512), r.volume("sparse", 8<<20)
	r.volume("empty", 1<<20)
	r.start()
	if err := errors.Join(dense.WriteAt(bytes.Repeat([]byte{7}, 4<<20+512), 0, false), sparse.WriteAt(make([]byte, 512), 0, false)); err != nil {
		t.Fatal(err)
	}
	scribble(t, rand.New(rand.NewPCG(1, 1)), sparse, 5)
	r.commit()

	_ = r.halt()
	before := len(r.store.commits)
	r.store.refusal = "a replica lags"
	r.issueKey()
	testenv.Eventually(t, "the status has the refusal", func() error {
		if err := r.ship.Status().ConversionWaits; err == nil || err.Error() != "a replica lags" {
			return fmt.Errorf("it has %w", err)
		}
		return nil
	})

	_ = r.halt()
	if len(r.store.commits) != before {
		t.Fatal("a piece was committed although it was refused")
	}

	r.store.refusal = ""
	r.start()
	r.awaitConversion()
	_ = r.halt()

	pieces := r.store.commits[before:]
	if len(pieces) < 5 || slices.ContainsFunc(pieces, func(c *chain.Commit) bool { return len(c.Packs) > 0 }) {
		t.Errorf("the conversion took %d commits, want at least 5 without packs", len(pieces))
	}
}

// A host writes, also colliding blocks, while the volumes are converted. Calls fail, the gateway
// restarts, and the cluster goes back to a time before its key.
//
//weir:race-soak-only
func TestConversionRandom(t *testing.T) {
	seed := testenv.Seed(t)
	rnd, faults := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
	a, b := leaftest.Colliding(t)
	colliding := [][]byte{bytes.Repeat([]byte{9}, leaf.BlockSize)} // the store cannot resync, so its first points have none

	r := newRig(t)
	r.volume("v", 6<<20)
	r.volume("w", 1<<20+512)
	r.start()
	write := func() {
		for _, v := range r.group.Volumes() {
			scribble(t, rnd, v, 12)
			off := rnd.Int64N(4) * (v.Size() / 4 / leaf.BlockSize) * leaf.BlockSize
			if err := v.WriteAt(colliding[rnd.IntN(len(colliding))], off, false); err != nil {
				t.Fatal(err)
			}
		}
	}

	write()
	r.commit()
	_ = r.halt()
	colliding = [][]byte{a, b}
	r.store.fault = func(call string, _ bool) error {
		if call == "commit" && faults.IntN(8) == 0 {
			return errors.New("the link broke")
		}
		return nil
	}

	rollBack := r.store.state()
	for range 2 {
		r.issueKey()
		for range 12 {
			write()
			if _, err := r.group.Seal(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if rnd.IntN(4) == 0 {
				r.reopen()
				r.start()
			}
		}

		r.commit()
		r.awaitConversion()
		for _, v := range r.group.Volumes() {
			r.same(v)
			if err := v.CheckState(t.Context()); err != nil {
				t.Fatal(err)
			}
		}

		_ = r.halt()
		rollBack()
	}
}

// Without a local copy, only the leaves show whether a block has changed.
func TestConversionWithoutCopy(t *testing.T) {
	r := newVMRig(t)
	a, b := leaftest.Colliding(t)
	r.change(func() { copy(r.disk[1<<20:], a) })
	r.settle()
	r.awaitEviction()

	r.issueKey()
	r.awaitConversion()
	r.checkReads()
	testenv.Until(t, "the keyed leaves are fetched", func() bool { return !r.group.Volumes()[0].LeavesLost() })

	r.change(func() { copy(r.disk[1<<20:], b) })
	if sent := r.settle(); sent == 0 || sent > leaf.BlockSize {
		t.Errorf("one changed block took %d bytes", sent)
	}
	r.checkReads()
}
