package intercept

import (
	"testing"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
)

// leftInDoubt returns a group whose first epoch was sent without a response and no longer has a
// view. Larger epochs wait behind it.
func leftInDoubt(t *testing.T) (*Group, ident.Point) {
	t.Helper()
	g, _ := memGroup(t)
	v := mustCreateVolume(t, g, "v", 64<<10)
	mustWrite(t, v, 0, fill(1, 100))
	seal(t, g, "")

	e := next(t, g)
	p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
	if err := g.MarkSent(e, p); err != nil {
		t.Fatal(err)
	}

	for i := range int64(waitingMax + 2) {
		for k := range i + 1 {
			mustWrite(t, v, k*1000, fill(byte(i+2), 100))
		}
		seal(t, g, "")
	}

	g.MarkUnresolved(e)
	return g, p
}

// mergeOn completes merges as if they had begun before the commit was sent.
func mergeOn(g *Group) {
	for _, pick := range []func() []*layer{g.merger.cheapestPair, func() []*layer { return g.merger.pairAt(0) }} {
		for pair := pick(); pair != nil; pair = pick() {
			g.stacks.replace(pair, mergeLayers(pair))
		}
	}
}

func wantNextAfter(t *testing.T, g *Group, p ident.Point) {
	t.Helper()
	e := next(t, g)
	if e.First() != p.End+1 {
		t.Errorf("the next epoch begins at %d, the commit ends at %d", e.First(), p.End)
	}
	expect(t, "the committed point", e.Volumes()[0].Old, 0, fill(1, 100))
	g.Requeue(e)
	closeGroup(t, g)
}

// A merge in progress while a commit is sent and left unresolved preserves the end of the sent
// interval.
func TestMergeSparesWhatWasSentMeanwhile(t *testing.T) {
	g, p := leftInDoubt(t)
	mergeOn(g)
	if err := g.ResolveSent(true, nil, nil); err != nil {
		t.Fatal(err)
	}
	wantNextAfter(t, g, p)
}

// A point goes from sent to committed atomically. If it were ever neither, the destager and the
// merger would discard its state.
func TestSentBecomesCommittedInOneStep(t *testing.T) {
	g, p := leftInDoubt(t)
	if err := g.ledger.update(func(s *checkpoint.State) { s.Committed, s.Sent = p, nil }); err != nil { // ResolveSent has come this far
		t.Fatal(err)
	}

	g.stacks.Lock()
	kept := g.shadows.keptBeforeLocked(p.End + 1)
	g.stacks.Unlock()

	if kept != p.End {
		t.Errorf("an overflow keeps the state at %d, want %d", kept, p.End)
	}

	mergeOn(g)
	wantNextAfter(t, g, p)
}
