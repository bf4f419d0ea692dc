package replicate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// newRigWithText returns a rig with a sealed epoch of several small packs, the same for each seed.
func newRigWithText(t *testing.T, seed uint64) *rig {
	const size = 8 << 20
	r := newRig(t)
	r.volume("v", size)
	r.writeText(rand.New(rand.NewPCG(seed, 0)), 0, size)
	return r
}

// A node deletes a pack after the first commit that lists it, so no two groups may share one.
func TestGroupsWithEqualContentShareNoPack(t *testing.T) {
	seed := testenv.Seed(t)
	var earlier []pack.Ref
	for range 2 {
		r := newRigWithText(t, seed)
		r.startOn(&countingLink{store: r.store}, codec.Fast)
		r.commit()
		r.same(r.group.Volumes()[0])

		packs := r.store.commits[0].Packs
		if len(packs) < 3 || slices.ContainsFunc(packs, func(p pack.Ref) bool { return slices.Contains(earlier, p) }) {
			t.Errorf("the packs are %v, and those of the other group are %v", packs, earlier)
		}
		earlier = packs
	}
}

// losingLink loses the second pack just before the first commit.
type losingLink struct {
	*countingLink
	lostBytes atomic.Int64
}

func (l *losingLink) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	if l.lostBytes.CompareAndSwap(0, int64(c.Packs[1].Size)) {
		l.mu.Lock()
		delete(l.packs, c.Packs[1].ID)
		l.mu.Unlock()
	}
	return l.countingLink.Commit(ctx, term, c, inline)
}

func TestCommitThatLacksAPackCostsOnlyThatPack(t *testing.T) {
	r := newRigWithText(t, testenv.Seed(t))
	link := &losingLink{countingLink: &countingLink{store: r.store}}
	r.startOn(link, codec.Fast)
	r.commit()
	r.same(r.group.Volumes()[0])

	status, lost := r.ship.Status(), link.lostBytes.Load()
	if again := link.carried.Load() - int64(status.PackBytes); again != lost || int64(status.ResentBytes) != lost {
		t.Errorf("%d bytes were lost, %d were sent again, and the status counts %d", lost, again, status.ResentBytes)
	}
}

func TestUnusedUploadsAreCounted(t *testing.T) {
	var meter resendMeter
	used, unused, ahead := pack.ID{1}, pack.ID{2}, pack.ID{3}
	meter.packSent(10, used, 1)
	meter.packSent(10, used, 1)
	meter.packSent(10, unused, 20)
	meter.packSent(11, ahead, 300)

	first := meter.committed(&chain.Commit{End: 10, Packs: []pack.Ref{{ID: used}}})
	second := meter.committed(&chain.Commit{End: 12})
	if first != 21 || second != 300 || meter.total.Load() != 321 {
		t.Errorf("%d and %d bytes, %d in total", first, second, meter.total.Load())
	}
}

// quorumLink loses its quorum when the first pack arrives. Like a client, it holds a question until
// the quorum is back.
type quorumLink struct {
	*countingLink
	lost, waiting atomic.Bool
	back          chan struct{}
}

func (l *quorumLink) PutPack(ctx context.Context, group ident.GroupID, term uint64, p pack.Pack) error {
	select {
	case <-l.back:
		return l.countingLink.PutPack(ctx, group, term, p)
	default:
		l.lost.Store(true)
		return fmt.Errorf("%w: details", rpc.ErrNoQuorum)
	}
}

func (l *quorumLink) StoredPacks(ctx context.Context, group ident.GroupID, term uint64, packs ...pack.Ref) (int, error) {
	if l.lost.Load() && packs[0].ID == pack.Sum(nil) {
		l.waiting.Store(true)
		select {
		case <-l.back:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return l.countingLink.StoredPacks(ctx, group, term, packs...)
}

func TestGroupWithoutAQuorumWaitsQuietly(t *testing.T) {
	r := newRigWithText(t, testenv.Seed(t))
	link := &quorumLink{countingLink: &countingLink{store: r.store}, back: make(chan struct{})}
	r.startOn(link, codec.Fast)
	testenv.Until(t, "the group waits for its replicas", link.waiting.Load)

	if refused := r.ship.Status().Refused; !errors.Is(refused, rpc.ErrNoQuorum) || refused.Error() != rpc.ErrNoQuorum.Error() {
		t.Errorf("the status reports: %v", refused)
	}

	close(link.back)
	r.commit()
	r.same(r.group.Volumes()[0])

	status := r.ship.Status()
	if carried := link.carried.Load(); carried != int64(status.PackBytes) || status.Term != 2 || status.Refused != nil {
		t.Errorf("%d bytes were sent for %d, in term %d; refused: %v", carried, status.PackBytes, status.Term, status.Refused)
	}
}
