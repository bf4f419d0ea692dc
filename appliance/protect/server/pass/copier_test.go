package pass

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/tests/testenv"
)

// explore runs rounds with faults until n are sealed, and returns what is wrong with the sealed
// ones.
func explore(t *testing.T, n int, ignoreRule bool) (wrong []error) {
	m := newModel(testenv.Seed(t))
	m.faults, m.latency = true, time.Millisecond

	var c *Copier
	for sealed := 0; sealed < n; {
		if m.fault(40) {
			m.reboot()
			c = nil
		}

		if c == nil || m.fault(10) { // the agent was killed
			c = m.newCopier()
			c.ignoreRule = ignoreRule
		}

		if m.fault(10) { // the gateway has lost what was not sealed, or its volumes were reverted
			m.restore(m.rand.IntN(2))
		}

		m.checking = m.fault(10) // all writes are tracked, so a check must never fail
		m.steps(m.rand.IntN(60))
		began := m.now

		id, err := m.copy(t.Context(), c)
		if err != nil && !errors.Is(err, errLink) && !errors.Is(err, context.Canceled) && !strings.Contains(err.Error(), marks.UnlocatedWrite.String()) && !ignoreRule {
			t.Fatalf("round %s: %v", id, err)
		}
		if err != nil || m.fault(10) { // or the request to seal is lost
			continue
		}

		m.seal(id)
		if sealed++; sealed%100 == 0 {
			testenv.Progress(t, "%d rounds", sealed)
		}
		if err := m.check(began); err != nil {
			wrong = append(wrong, err)
		}
		if !m.fault(10) { // or the reply is lost
			c.Sealed(id)
		}
	}

	t.Logf("%d of %d sealed rounds are inconsistent; %d rounds, %d writes", len(wrong), n, m.rounds, len(m.writes))
	return wrong
}

func modelRounds() int {
	if testing.Short() {
		return 300
	}
	return 5000
}

func TestEverySealedRoundShowsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if wrong := explore(t, modelRounds(), false); len(wrong) > 0 {
			t.Error(wrong[0])
		}
	})
}

func TestRoundsAreInconsistentWithoutTheRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if len(explore(t, 30, true)) == 0 {
			t.Error("the model finds no fault, so it does not test the rule")
		}
	})
}

func mustSeal(t *testing.T, m *model, c *Copier) {
	t.Helper()
	began := m.now
	id, err := m.copy(t.Context(), c)
	if err == nil {
		err = m.check(began)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.seal(id)
	c.Sealed(id)
}

// quietServer returns a model whose first copy is sealed, and whose server writes only when the
// test says so.
func quietServer(t *testing.T) (*model, *Copier) {
	m := newModel(1)
	m.steps(500)
	m.settle()
	m.writers = 0
	c := m.newCopier()
	mustSeal(t, m, c)
	return m, c
}

func TestRoundsCopyOnlyChanges(t *testing.T) {
	if marks.ChunkBytes != protect.ChunkBytes {
		t.Fatal("the bitmaps and the hashes have different chunks")
	}

	m, c := quietServer(t)
	whole := (modelCells[0] + modelCells[1]) * cellBytes
	change := func() {
		m.issue(1, 5, 1)
		m.settle()
	}

	for _, step := range []struct {
		name          string
		do            func()
		read, written int
	}{
		{"nothing", func() {}, 0, 0},
		{"one write", change, marks.ChunkBytes, marks.ChunkBytes},
		{"a new agent", func() { change(); c = m.newCopier() }, marks.ChunkBytes, marks.ChunkBytes},
		{"a lost reply to the seal", func() {
			change()
			id, _ := m.copy(t.Context(), c)
			m.seal(id)
		}, 0, 0},
		{"a reboot", func() { change(); m.reboot(); c = m.newCopier() }, whole, marks.ChunkBytes},
		{"nothing again", func() {}, 0, 0},
	} {
		step.do()
		if mustSeal(t, m, c); m.bytesRead != step.read || m.bytesWritten != step.written {
			t.Errorf("after %s: read %d and sent %d bytes, want %d and %d", step.name, m.bytesRead, m.bytesWritten, step.read, step.written)
		}
	}
}

func TestBusyServerNeedsTheFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := quietServer(t)
		m.hot, m.latency = true, 100*time.Millisecond
		m.issue(0, 0, 1)
		m.settle()

		for name, freeze := range map[string]func(context.Context) error{
			"no freeze":             nil,
			"a declined freeze":     func(context.Context) error { return errors.New("declined") },
			"an ineffective freeze": func(context.Context) error { time.Sleep(time.Second); return nil },
		} {
			c.Freeze = freeze
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if _, err := m.copy(ctx, c); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("with %s: %v, want a round that keeps trying", name, err)
			}
			cancel()
		}

		setFrozen := func(frozen bool) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.frozen = frozen
		}

		c.Freeze = func(ctx context.Context) error {
			setFrozen(true)
			defer setFrozen(false)
			<-ctx.Done()
			return nil
		}

		if mustSeal(t, m, c); m.frozen {
			t.Error("the server is still frozen")
		}
	})
}

func TestPeriodicComparisonFindsAnUntrackedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := quietServer(t)
		m.issue(1, 23, 1)
		m.settle()
		m.marks.Dirty.Drain()
		m.marks.Issued.Drain()
		m.issue(1, 2, 1) // this one is tracked
		m.settle()
		m.checking = true

		var found *protect.DifferenceError
		want := []api.Range{{Off: 5 * marks.ChunkBytes, Len: marks.ChunkBytes}}
		if _, err := m.copy(t.Context(), c); !errors.As(err, &found) || found.Disk != "1" || !slices.Equal(found.Chunks, want) {
			t.Fatalf("got %v, want only the untracked change", err)
		}

		clear(m.since) // as the gateway does
		mustSeal(t, m, c)
	})
}

func TestLostChunksAreReadAgain(t *testing.T) {
	m, c := quietServer(t)
	m.copies[1][9]++
	m.checking, m.lost[1] = true, []api.Range{{Off: 2 * marks.ChunkBytes, Len: marks.ChunkBytes}}
	if mustSeal(t, m, c); m.bytesWritten != marks.ChunkBytes {
		t.Errorf("%d bytes were sent for one lost chunk", m.bytesWritten)
	}
}
