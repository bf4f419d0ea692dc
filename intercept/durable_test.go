package intercept

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// A point is never committed beyond the durable log. If power is lost at any time between handing
// out an epoch and recording its commit, all its writes survive, although no host flushed.
func TestPointCommittedBeyondDurableLog(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	for k := 0; ; k++ {
		if through := commitCut(t, seed+uint64(k), k); through {
			break
		}
	}
}

// commitCut cuts the power k operations after an epoch was handed out. It reports whether the
// commit was recorded first.
func commitCut(t *testing.T, seed uint64, k int) (through bool) {
	t.Helper()
	m := vfstest.NewMem(seed)
	g, err := Create(scenarioDir, scenarioOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	v := mustCreateVolume(t, g, "v", 64<<10)
	mustWrite(t, v, 0, fill(1, 20_000))
	mustWrite(t, v, 30_000, fill(2, 20_000))
	seal(t, g, "")
	e := next(t, g) // from here on the provider may receive it, whatever happens to the gateway
	want := take(t, e.Volumes()[0].New, v.Size())
	p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}

	start := m.Ops()
	m.SetHook(func(op vfstest.Op) error {
		if op.Number > start+k {
			return vfstest.ErrPowerLost
		}
		return nil
	})

	if k > 0 {
		err = g.MarkSent(e, p)
		if err == nil {
			err = g.Committed(e, p, nil, nil)
		}
		through = err == nil
		if err != nil && !errors.Is(err, vfstest.ErrPowerLost) {
			t.Fatal(err)
		}
	}

	e.Release()
	m.PowerOff()
	_ = g.Close()

	if g, err = Open(scenarioDir, scenarioOptions(m.AfterPowerLoss())); err != nil {
		t.Fatalf("seed %d, operation %d: %v", seed, k, err)
	}

	g.sealer.Lock()
	sealed := g.sealer.end
	g.sealer.Unlock()

	if sealed < p.End {
		t.Fatalf("seed %d, operation %d: the log goes to %d, the point to %d", seed, k, sealed, p.End)
	}

	same(t, "what the gateway has of the point", contentOf(t, volume(t, g, "v")), want)
	if l := g.Ledger(); l.Sent != nil && *l.Sent != p || l.Committed.End > p.End || through && l.Committed != p {
		t.Fatalf("seed %d, operation %d: ledger %+v, want %v", seed, k, l, p)
	}

	closeGroup(t, g)
	return through
}
