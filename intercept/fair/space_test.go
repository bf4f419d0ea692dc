package fair

import (
	"testing"

	"pgregory.net/rapid"
)

const budget = 1 << 20

// Logs that fill three quarters of their limit converge to limits proportional to their weights, in
// any arrival order. Idle logs take nothing.
func TestLimitsFollowWeights(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := NewSpace(budget)
		for range rapid.IntRange(0, 20).Draw(t, "idle") {
			s.Join(8, budget, func() {})
		}

		var busy []*Share
		var weights int64
		for _, w := range rapid.SliceOfN(rapid.IntRange(1, 5), 2, 6).Draw(t, "weights") {
			h := s.Join(8, budget, func() {})
			h.SetWeight(w)
			busy, weights = append(busy, h), weights+int64(w)
			for range 20 {
				for _, h := range busy {
					h.SetUsed(h.Limit() / 4 * 3)
				}
				if used, _ := s.Used(); used > budget {
					t.Fatalf("%d bytes used", used)
				}
			}
		}

		for _, h := range busy {
			if want := budget * h.weight / weights; h.Limit() < want-100 || h.Limit() > want+100 {
				t.Fatalf("weight %d of %d: limit %d, want %d", h.weight, weights, h.Limit(), want)
			}
		}

		for _, h := range busy[1:] {
			h.SetUsed(0)
		}

		if got := busy[0].Limit(); got != budget-budget/headroom {
			t.Fatalf("limit %d beside idle logs", got)
		}
	})
}

// When a log is refused space, another log gives up its spare files, and the first is woken.
func TestSpareFilesAreEverybodys(t *testing.T) {
	s := NewSpace(budget)
	var wokeA, wokeB int
	a, b := s.Join(8, budget, func() { wokeA++ }), s.Join(8, budget, func() { wokeB++ })
	if a.Take(budget) || !a.Take(budget/4*3) || b.Take(budget/2) || a.ShouldShrink() {
		t.Fatal("the budget is not kept, or crowded while nobody wants anything")
	}
	if b.Want(true); wokeA != 1 || !a.ShouldShrink() {
		t.Fatalf("woken %d times, crowded %v", wokeA, a.ShouldShrink())
	}
	if a.Add(-budget / 2); wokeB != 1 || !b.Take(budget/2) {
		t.Fatalf("woken %d times, or refused again", wokeB)
	}
	if b.Leave(); a.ShouldShrink() || !a.Take(budget/4*3) {
		t.Error("a log that has left still counts")
	}
}

func TestLowerBudgetFollowsUsage(t *testing.T) {
	s := NewSpace(budget)
	h := s.Join(8, budget, func() {})
	h.SetUsed(budget / 2)
	s.SetBudget(budget / 4)

	for _, step := range [][2]int64{{budget / 2, budget}, {budget / 8, budget / 2}, {budget / 4, budget / 2}, {0, budget / 4}, {budget / 5, budget / 4}} {
		if h.SetUsed(step[0]); h.Limit() != step[1] {
			t.Errorf("with %d bytes used, the limit is %d, want %d", step[0], h.Limit(), step[1])
		}
	}

	if s.SetBudget(budget); h.Limit() != budget {
		t.Errorf("the raised limit is %d", h.Limit())
	}
}
