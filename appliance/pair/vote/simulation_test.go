package vote

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// simulation is a long random run of a world. It adds what the search leaves out: pauses, outages
// of the witness, machines that are rolled back or replaced, and Force.
type simulation struct {
	world
	rng       *rand.Rand
	paused    [3]int      // for each machine and the witness, the step at which it continues
	snapshots [2][]Record // earlier records
	copies    byte        // the last copy ID that was used
	trace     []string
	counts    map[string]int
}

const theWitness = 2

func (s *simulation) do(mv move) {
	s.trace = append(s.trace, mv.String())
	s.counts[mv.name]++
	s.apply(mv)

	for i := range s.members {
		if r := s.members[i].saved; !slices.Contains(s.snapshots[i], r) {
			s.snapshots[i] = append(s.snapshots[i], r)
		}
	}

	for s.witness.Generation > s.base+16 || (s.asked[0]|s.asked[1])>>40 != 0 { // the oldest votes are lost
		s.base++
		for i := range s.members {
			s.asked[i], s.granted[i] = s.asked[i]>>1, s.granted[i]>>1
		}
	}
}

func (s *simulation) pick(step int, l []move) {
	l = slices.DeleteFunc(l, func(mv move) bool {
		// A sender waits while its partner has many unread messages, which a long pause can cause.
		unread := s.members[1-mv.who].queued
		blocked := mv.name == "ticks" && unread > maxQueue/2 || mv.name != "receives" && unread > maxQueue*2/3
		return s.paused[mv.who] > step || mv.name == "removes the pair" || blocked
	})
	if len(l) > 0 {
		s.do(l[s.rng.IntN(len(l))])
	}
}

func (s *simulation) step(step int) {
	i := s.rng.IntN(2)
	switch n := s.rng.IntN(100); {
	case n < 55:
		s.pick(step, s.progress())
	case n < 85 && s.paused[theWitness] <= step:
		s.pick(step, s.votes())
	case n < 85:
	case n < 93:
		s.pick(step, s.disturbances())
	case n < 96:
		s.paused[s.rng.IntN(3)] = step + s.rng.IntN(40)
	case n < 98:
		s.rollBack(i)
	case n < 99:
		s.replace(i)
	default:
		s.force(i)
	}
}

// rollBack returns a machine to a snapshot, and lets it meet its partner. The rules detect this if
// the partner has the writes and has seen a later record.
func (s *simulation) rollBack(i int) {
	x, other := &s.members[i], &s.members[1-i]
	old := s.snapshots[i][s.rng.IntN(len(s.snapshots[i]))]
	older := old.Generation < other.saved.Generation || old.State == Paired && old.Generation == other.saved.Generation && old.Count < other.saved.Count
	if x.defects+other.defects+other.saved.Defects > 0 || !other.complete || !other.saved.State.mayServe() || !older || old.Mirrored == other.m.base.mirrored && old.Count >= other.m.base.count {
		return
	}

	s.do(move{"is rolled back", i, true, func(w *world, i int) {
		w.stop(i)
		x.saved, x.complete, other.mapValid, w.identical = old, false, false, false
		other.inbox, other.queued = [maxQueue]Status{}, 0
		w.settle()
	}})

	s.snapshots[i] = []Record{x.saved}
	if x.saved.State == Diverged {
		s.replace(i)
	}
}

// replace empties a machine whose partner has the writes, and joins it again.
func (s *simulation) replace(i int) {
	other := &s.members[1-i]
	if other.saved.State != Alone || other.saved.Basis != 0 || other.copied || s.copies == 255 {
		return
	}
	s.copies++
	s.snapshots[i] = nil
	s.do(move{"is replaced", i, true, func(w *world, i int) {
		w.stop(i)
		w.members[i], w.asked[i], w.granted[i] = member{saved: Join(Copy{s.copies})}, 0, 0
		other.mapValid, w.identical = false, false
	}})
}

// force switches off the partner of a machine that has all writes, and forces that machine. The
// partner returns when the link works.
func (s *simulation) force(i int) {
	x := &s.members[i]
	if x.defects > 0 || !x.running || !x.complete || x.linked {
		return
	}

	s.do(move{"is forced", i, true, func(w *world, i int) {
		w.stop(1 - i)
		step, _ := x.m.Force() // a refusal has an empty Step
		w.run(i, step)
		w.settle()
	}})

	if s.members[1-i].saved.State == Diverged {
		s.replace(1 - i)
	}
}

func simulate(seed uint64, f flaw, counts map[string]int) (violation string) {
	s := &simulation{world: newWorld(f), rng: rand.New(rand.NewPCG(seed, 0)), copies: 2, counts: counts}
	s.do(move{"starts", 0, false, start})
	for step := 0; step < 1000 && s.violation == ""; step++ {
		s.step(step)
	}

	if s.violation == "" && f == noFlaw {
		if s.settle(); !s.settled() {
			s.failf("the pair does not recover: %+v and %+v", s.members[0].saved, s.members[1].saved)
		}
	}

	if s.violation == "" {
		return ""
	}
	return strings.Join(append(s.trace[max(0, len(s.trace)-40):], s.violation), "\n")
}

//weir:no-race
func TestSimulation(t *testing.T) {
	runs := uint64(5000)
	if testing.Short() {
		runs = 300
	}

	first, counts := testenv.Seed(t), map[string]int{}
	for seed := first; seed-first < runs; seed++ {
		if violation := simulate(seed, noFlaw, counts); violation != "" {
			t.Fatalf("run %d:\n%s", seed, violation)
		}
	}

	for _, name := range []string{"crashes", "yields", "is refused", "is rolled back", "is replaced", "is forced", "reports the resync"} {
		if counts[name] == 0 {
			t.Errorf("no machine ever %s", name)
		}
	}

	t.Log(counts)
}

func TestSimulationFindsFlaws(t *testing.T) {
	for _, f := range flaws {
		found := false
		for seed := uint64(0); seed < 2000 && !found; seed++ {
			found = simulate(seed, f, map[string]int{}) != ""
		}
		if !found {
			t.Errorf("no violation although %s", f)
		}
	}
}
