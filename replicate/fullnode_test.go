package replicate

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/tests/testenv"
)

// queuedLink is a provider whose uploads wait for their turn on the link.
type queuedLink struct {
	Provider
	answer error // to every call
	turn   chan struct{}

	queued, asked, sent atomic.Int64
}

func (l *queuedLink) PutPack(ctx context.Context, _ ident.GroupID, _ uint64, _ pack.Pack) error {
	l.queued.Add(1)
	select {
	case <-l.turn:
		l.sent.Add(1)
		return l.answer
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *queuedLink) StoredPacks(context.Context, ident.GroupID, uint64, ...pack.Ref) (int, error) {
	l.asked.Add(1)
	return 0, l.answer
}

// Another group's refusal must not keep a group from sending the packs that its commit lacked.
func TestQuestionForSpaceSkipsNoPack(t *testing.T) {
	var guard fullNodeGuard
	guard.note(rpc.ErrFull, true)

	for _, resuming := range []bool{false, true} {
		stored, err := guard.check(t.Context(), resuming, func(context.Context) (bool, error) { return true, nil })
		if stored != resuming || err != nil {
			t.Errorf("resuming %v: the pack is skipped: %v, %v", resuming, stored, err)
		}
	}
}

// One refused pack stops the queued and the later uploads of all groups on the full node, and no
// upload to other nodes.
func TestOneRefusalStopsAllGroupsOfAFullNode(t *testing.T) {
	const groups = 3
	pool := NewPool(PoolOptions{})
	upload := func(to Provider) *outbox {
		share := newShare(Options{Pool: pool}, stages.NewMeter(time.Now))
		out := newOutbox(t.Context(), to, ident.GroupID{}, 1, nil, share)
		if err := out.put(pack.Pack{Ref: pack.Ref{Size: inlineBytesMax + 1}}); err != nil {
			t.Fatal(err)
		}
		return out
	}

	full := &queuedLink{answer: rpc.ErrFull, turn: make(chan struct{})}
	other := &queuedLink{turn: make(chan struct{})}
	unaffected := upload(other)
	var refused []*outbox
	for range groups {
		refused = append(refused, upload(full))
	}

	testenv.Until(t, "all packs are queued", func() bool { return full.queued.Load() == groups && other.queued.Load() == 1 })
	full.turn <- struct{}{}
	testenv.Until(t, "the other groups ask", func() bool { return full.asked.Load() >= groups-1 && other.asked.Load() == 1 })

	for _, out := range append(refused, upload(full)) {
		if _, err := out.wait(); !errors.Is(err, rpc.ErrFull) {
			t.Errorf("an upload to the full node ends with %v", err)
		}
	}
	if queued, sent := full.queued.Load(), full.sent.Load(); queued != groups || sent != 1 {
		t.Errorf("%d packs were queued and %d sent, want %d and 1", queued, sent, groups)
	}

	close(other.turn)
	if _, err := unaffected.wait(); err != nil {
		t.Errorf("the upload to another node: %v", err)
	}
}
