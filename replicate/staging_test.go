package replicate

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// signingStore is a store that counts its requests for signatures, and lets them time out.
type signingStore struct {
	*store
	calls    atomic.Int64
	timeOut  atomic.Bool // the next request for hashes times out
	isOutage bool        // the check of the session then fails too
	down     atomic.Bool
}

func (s *signingStore) SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	if s.calls.Add(1); s.timeOut.Swap(false) {
		s.down.Store(s.isOutage)
		return nil, context.DeadlineExceeded
	}
	return s.store.SignBlocks(ctx, q)
}

func (s *signingStore) CheckSession(ctx context.Context, g ident.GroupID, term uint64, head ident.Point) error {
	if s.down.Swap(false) {
		return context.DeadlineExceeded
	}
	return s.store.CheckSession(ctx, g, term, head)
}

// sign restarts the shipper with s as its provider.
func (r *vmRig) sign(s *signingStore) {
	r.must(r.halt())
	s.store, r.slow = r.store, s
	r.start()
}

// editBlocks changes a byte in each of 100 blocks from off on.
func (r *vmRig) editBlocks(off int) {
	r.change(func() {
		for i := range 100 {
			r.disk[off+i*leaf.BlockSize+r.rnd.IntN(leaf.BlockSize)]++
		}
	})
}

// editedBytesMax is the size of the packs for editBlocks.
const editedBytesMax = 100 * 120

func (r *vmRig) packBytes() (n int64) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	for _, c := range r.store.commits {
		n += c.PackBytes()
	}
	return n
}

//weir:extra
func TestStagedPartsAreDeltas(t *testing.T) {
	const fresh = 1 << 20
	r, provider := newVMRig(t), new(signingStore)
	r.sign(provider)
	original := slices.Clone(r.disk)

	restart := func() {
		r.close()
		r.must(r.open(intercept.Open))
		r.start()
	}

	copyOf := func(to, from int) func() {
		return func() { r.change(func() { copy(r.disk[to:], r.disk[from:][:200_000]) }) }
	}

	discard := func(off, n int64) {
		r.change(func() { clear(r.disk[off:][:n]) })
		r.must(r.group.Volumes()[0].WriteZeroes(off, n, 0))
	}

	for _, step := range []struct {
		name   string
		most   int64
		change func()
	}{
		{"edits of real blocks", editedBytesMax, func() { r.editBlocks(0) }},
		{"new data", 520_000, func() { r.overwrite(fresh, 500_000, 256) }},
		{"edits of staged blocks", editedBytesMax, func() { r.editBlocks(fresh) }},
		{"a copy of real and staged blocks", 3000, copyOf(1_800_077, fresh-100_000)},
		{"a shift", 3000, copyOf(500_077, 500_000)},
		{"a discard of real and staged blocks", 500, func() { discard(fresh-8192, 16384) }},
		{"a copy across the discard", 3000, copyOf(1_560_000, fresh-100_000)},
		{"edits after a restart", editedBytesMax + 1000, func() { restart(); r.editBlocks(fresh - 50*leaf.BlockSize) }},
		{"a discard after a restart", 500, func() { discard(0, 8192) }},
		{"undoing the first edits", editedBytesMax, func() { r.change(func() { copy(r.disk, original[:100*leaf.BlockSize]) }) }},
	} {
		before := r.packBytes()
		step.change()
		if r.stage(vmDiskBytes); r.packBytes()-before > step.most {
			t.Errorf("%s took %d bytes, want at most %d", step.name, r.packBytes()-before, step.most)
		}
	}

	r.store.mu.Lock()
	counts := r.store.commits[len(r.store.commits)-1].Volumes[0].Counts
	r.store.mu.Unlock()

	if counts[classify.SmallData].HostBytes < 95*leaf.BlockSize {
		t.Errorf("the edits are not classified as small: %+v", counts)
	}
	if sent := r.settle(); sent > 500 {
		t.Errorf("publishing the round took %d bytes", sent)
	}

	r.editBlocks(0)
	r.stage(50 * leaf.BlockSize)
	if sent := r.settle(); sent > editedBytesMax {
		t.Errorf("a round whose end was not staged took %d bytes", sent)
	}

	r.overwrite(0, fresh, 1)
	r.settle()
	r.overwrite(0, fresh, 16)

	before := provider.calls.Load()
	if r.stage(vmDiskBytes); provider.calls.Load() != before {
		t.Error("the gateway has asked for hashes of empty blocks")
	}

	r.settle()
}

//weir:extra
func TestLateSignatures(t *testing.T) {
	r := newVMRig(t)
	for _, c := range []struct{ outage, staged, deltas bool }{{outage: true, deltas: true}, {staged: true, deltas: true}, {}} {
		provider, before := &signingStore{isOutage: c.outage}, r.packBytes()
		provider.timeOut.Store(true)
		r.sign(provider)
		if r.editBlocks(0); c.staged {
			r.stage(vmDiskBytes)
		}
		r.settle()
		if sent := r.packBytes() - before; c.deltas != (sent <= editedBytesMax) {
			t.Errorf("%+v: the edits took %d bytes", c, sent)
		}
	}
}
