package intercept

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// After an I/O error the process exits, the next one opens the group and works, and then power is
// lost. The second process must not have relied on data that the error left only in the page cache
// (G1, G2).
//
//weir:race-soak-only
func TestPowerLossAfterErrorAndRestart(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	for k := firstOf(t, 11); ; k = nextOf(t, k, 11) {
		s := &scenario{t: t, local: testenv.Rand(t).IntN(2) == 0}
		fired, err := s.crashAt(seed, k, syscall.EIO)
		if !fired {
			break
		}
		s.created = s.created || err == nil
		s.restartAndLosePower(fmt.Sprintf("seed %d, error at operation %d, %s, local %v (%v)", seed, k, s.step, s.local, err))
	}
}

// The same sequence with a failure of each sync of one kind of file. Sampling all operations hits
// few of these syncs.
//
//weir:race-soak-only
//weir:extra
func TestPowerLossAfterFailedSync(t *testing.T) {
	for _, prefix := range []string{"checkpoint", "log-", "shadow-", "base-", "redo-"} {
		for _, local := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s local %v", prefix, local), func(t *testing.T) {
				seed := testenv.Seed(t)
				t.Logf("seed %d", seed)
				for k := firstOf(t, 7); ; k = nextOf(t, k, 7) {
					s := &scenario{t: t, local: local}
					fired, err := s.failSync(seed, prefix, k)
					if !fired {
						break
					}
					s.created = s.created || err == nil
					s.restartAndLosePower(fmt.Sprintf("seed %d, sync %d failed, %s (%v)", seed, k, s.step, err))
				}
			})
		}
	}
}

// failSync runs the scenario and fails the k-th sync or write-back of files whose names begin with
// prefix.
func (s *scenario) failSync(seed uint64, prefix string, k int) (fired bool, err error) {
	n := 0
	err = s.runWith(seed, func(op vfstest.Op) error {
		if op.Name != "sync" && op.Name != "writeback" || !strings.HasPrefix(filepath.Base(op.Path), prefix) {
			return nil
		}
		if n++; n != k {
			return nil
		}
		fired = true
		return syscall.EIO
	})
	return fired, err
}

// restartAndLosePower cuts the power while the next process opens the group, and separately while
// it works. It checks each result.
func (s *scenario) restartAndLosePower(what string) {
	s.t.Helper()
	for range 3 {
		opening := *s
		m := opening.crashInRecovery(s.fs.AfterKill(), what)
		opening.verify(m, s.h.flushed, what+", power lost while it starts again")
	}
	m := s.work(s.fs.AfterKill(), what)
	s.verify(m, s.h.flushed, what+", started again, power lost")
}

// work opens the group and continues the scenario until power is lost at a random operation.
func (s *scenario) work(m *vfstest.Mem, what string) *vfstest.Mem {
	t := s.t
	t.Helper()

	var err error
	if s.group, err = Open(scenarioDir, scenarioOptions(m)); err != nil {
		if !s.created && errors.Is(err, ErrNotGroup) {
			return m
		}
		t.Fatalf("%s: started again: %v", what, err)
	}

	s.takeOver(what)
	s.fs, s.stopped = m, make(chan struct{})

	at, lost := m.Ops()+1+s.rng.IntN(250), false
	m.SetHook(func(op vfstest.Op) error {
		if op.Number < at {
			return nil
		}
		if !lost {
			lost, s.fault = true, vfstest.ErrPowerLost
			close(s.stopped)
		}
		return vfstest.ErrPowerLost
	})

	err = s.rounds(4)
	_ = s.group.Close() // it fails when the power is off
	s.group = nil
	after := m.AfterPowerLoss()

	if err != nil && !lost {
		t.Fatalf("%s: started again: %v", what, err)
	}
	return after
}

// takeOver checks that the group has all guaranteed writes, and continues the history from its
// state. Everything that recovery has read is durable.
func (s *scenario) takeOver(what string) {
	t, g := s.t, s.group
	t.Helper()
	n := s.h.prefix(t, g, s.h.flushed, what+", started again")
	s.h = history{initial: s.h.initial, writes: s.h.writes[:n:n], acked: n, flushed: n}

	if _, known := s.points[s.lastSeal()]; !known {
		s.points[s.lastSeal()] = n // the seal failed, but its record was stored
	}

	ledger := g.Ledger()
	s.committed, s.sent, s.sentAt = ledger.Committed, ident.Point{}, 0

	if ledger.Sent != nil {
		committed := s.rng.IntN(2) == 0
		if err := g.ResolveSent(committed, nil, nil); err != nil {
			t.Fatalf("%s: started again: %v", what, err)
		}
		s.committed = g.Ledger().Committed
	}

	g.SetReplication(!s.local)
}

// rounds writes, seals and commits, if the volumes exist.
func (s *scenario) rounds(n int) error {
	a, errA := s.group.Volume("a")
	b, errB := s.group.Volume("b")
	if errA != nil || errB != nil {
		return nil // the error came before they were created
	}

	for range n {
		if err := s.writes(a, b); err != nil {
			return err
		}
		if err := s.seal(""); err != nil {
			return err
		}
		if err := s.commit(); err != nil {
			return err
		}
	}

	return nil
}
