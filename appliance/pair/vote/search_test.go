package vote

import (
	"hash/maphash"
	"strings"
	"testing"
)

// search visits every state that is reachable with at most maxFaults disturbances. It returns the
// number of states, and the first violation with the moves that lead to it.
func search(start world, maxFaults int, mustSettle bool) (states int, violation string) {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	seen := map[[2]uint64]bool{}
	var visit func(w *world) []string
	visit = func(w *world) []string {
		if w.violation != "" {
			return []string{w.violation}
		}

		key := [2]uint64{maphash.Comparable(seeds[0], *w), maphash.Comparable(seeds[1], *w)}
		if seen[key] {
			return nil
		}

		seen[key] = true
		next := new(*w)
		if mustSettle {
			if next.settle(); !next.settled() {
				return []string{"the pair does not recover: " + string(next.members[0].saved.State) + " and " + string(next.members[1].saved.State)}
			}
		}

		for _, mv := range w.moves(maxFaults) {
			*next = *w
			next.apply(mv)
			if next.forgetOldVotes(); *next == *w {
				continue
			}
			if path := visit(next); path != nil {
				return append([]string{mv.String()}, path...)
			}
		}

		return nil
	}

	path := visit(&start)
	return len(seen), strings.Join(path, "\n")
}

// forgetOldVotes merges states that differ only in votes that can no longer change the witness, and
// that are for a generation before the voter's own. The simulation delivers their answers too.
func (w *world) forgetOldVotes() {
	for i := range w.members {
		keep := ^uint64(0) << min(w.witness.Generation+1, w.members[i].saved.Generation)
		w.asked[i], w.granted[i] = w.asked[i]&keep, w.granted[i]&keep
	}
}

func pairedWorld(f flaw) world {
	w := newWorld(f)
	w.settle()
	return w
}

// In every order of events, no acknowledged write is lost and only one machine acknowledges. From
// every state, the pair gets in sync again without the witness or an operator once the link works.
//
//weir:no-race
func TestEveryOrderOfEvents(t *testing.T) {
	faults := 2
	if testing.Short() {
		faults = 1
	}

	for name, start := range map[string]world{"new": newWorld(noFlaw), "paired": pairedWorld(noFlaw)} {
		t.Run(name, func(t *testing.T) {
			states, violation := search(start, faults, true)
			if violation != "" {
				t.Fatal(violation)
			}
			t.Logf("%d states with up to %d faults", states, faults)
		})
	}
}

// brokenWorld is a pair in sync whose members would have the given defects at their next start.
func brokenWorld(f flaw, primary, secondary int) world {
	w := pairedWorld(f)
	w.members[0].defects, w.members[1].defects = primary, secondary
	return w
}

// Whichever copies have defects, the better one is served and is not given up, and a defect of both
// does not stop the pair.
//
//weir:no-race
func TestEveryOrderOfFailedStarts(t *testing.T) {
	const faults = 1 // in addition to the defects
	for _, defects := range [][2]int{{0, 1}, {0, Unusable}, {1, 0}, {1, 1}, {2, 1}, {1, Unusable}} {
		states, violation := search(brokenWorld(noFlaw, defects[0], defects[1]), faults, true)
		if violation != "" {
			t.Fatalf("defects %v:\n%s", defects, violation)
		}
		t.Logf("defects %v: %d states with up to %d faults", defects, states, faults)
	}

	for _, f := range []flaw{defectsIgnored, earlyReply} {
		if _, violation := search(brokenWorld(f, 0, 1), 1, false); violation == "" {
			t.Errorf("no violation although %s", f)
		}
	}
}

var flaws = []flaw{yieldNotDurable, secondaryFirst, grantsTwice, aloneWithoutVote, uncleanStopHidden}

//weir:no-race
func TestSearchFindsFlaws(t *testing.T) {
	for _, f := range flaws {
		t.Run(string(f), func(t *testing.T) {
			_, violation := search(newWorld(f), 1, false)
			if violation == "" {
				t.Error("the search found no violation")
			}
			t.Log(violation[strings.LastIndexByte(violation, '\n')+1:])
		})
	}
}
