package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	totalSteps = flag.Int("steps", 0, "steps of the random operator (default 400, and 40 with -short)")
	shrinkTime = flag.Duration("shrink", 2*time.Minute, "how long to shrink a failing sequence")
	patience   = flag.Duration("patience", time.Minute, "after how long an operation counts as one that does not end")
)

// sequenceSteps is how many steps run on one set of daemons. It keeps a failing sequence short enough to shrink.
const sequenceSteps = 100

// step is what the operator does between two checks of the model.
type step struct {
	commands  []command     // run concurrently
	kill      string        // the daemon that is killed and started again; empty for none
	interrupt bool          // the commands are interrupted
	delay     time.Duration // from the start of the commands to the kill or interruption
}

func (s step) String() string {
	var lines []string
	for _, c := range s.commands {
		lines = append(lines, c.at+"$ weir "+c.line)
	}
	text := strings.Join(lines, " & ")
	switch {
	case s.kill != "":
		text += fmt.Sprintf("  # after %v, %s is killed and started again", s.delay, s.kill)
	case s.interrupt:
		text += fmt.Sprintf("  # Ctrl-C after %v", s.delay)
	}
	return text
}

func TestRandomOperator(t *testing.T) {
	binary, err := harness.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	left := *totalSteps
	if left == 0 {
		if left = 400; testing.Short() {
			left = 40
		}
	}
	tally := map[string]*outcomes{}
	for ; left > 0 && !t.Failed(); left -= sequenceSteps {
		choices := &chooser{rng: rand.New(rand.NewPCG(testenv.Seed(t), 0))}
		n := min(left, sequenceSteps)
		done, err := play(t, binary, tally, func(now *state, i int) (step, bool) { return choices.step(now, i), i < n })
		if err != nil {
			report(t, binary, done, err)
		}
	}
	for _, verb := range slices.Sorted(maps.Keys(tally)) {
		t.Logf("%-20s %+v", verb, *tally[verb])
	}
}

// outcomes counts how the commands of one kind have ended, to show what a run has covered.
type outcomes struct{ done, refused, other int }

// play starts new daemons and runs the steps that next returns, until it returns false or a rule is violated. It returns the steps
// that it has run.
func play(t *testing.T, binary string, tally map[string]*outcomes, next func(now *state, i int) (step, bool)) (done []step, err error) {
	w := &world{}
	defer func() { err = w.close(err) }()
	if err := w.start(t.Context(), binary); err != nil {
		return nil, err
	}
	m := newModel(w)
	if m.now, err = w.observe(t.Context()); err != nil {
		return nil, err
	}
	for {
		s, more := next(m.now, len(done))
		if !more {
			return done, nil
		}
		done = append(done, s)
		began := time.Now()
		results, err := m.run(t.Context(), s)
		var texts []string
		for i, r := range results {
			texts = append(texts, r.String())
			count(tally, s.commands[i], r)
		}
		testenv.Progress(t, "%3d %v: %s (%d ms)", len(done), s, strings.Join(texts, " & "), time.Since(began).Milliseconds())
		if err != nil {
			return done, err
		}
	}
}

func count(tally map[string]*outcomes, c command, r result) {
	if tally[c.verb()] == nil {
		tally[c.verb()] = &outcomes{}
	}
	switch n := tally[c.verb()]; {
	case r.err == nil:
		n.done++
	case r.refused():
		n.refused++
	default:
		n.other++
	}
}

// report shrinks a sequence that has failed with err, and fails the test with the result.
func report(t *testing.T, binary string, steps []step, err error) {
	t.Errorf("step %d: %v", len(steps), err)
	ctx, cancel := context.WithTimeout(t.Context(), *shrinkTime)
	defer cancel()
	var first violation
	if errors.As(err, &first) {
		steps = shrink(ctx, steps, func(part []step) []step {
			done, err := play(t, binary, map[string]*outcomes{}, func(_ *state, i int) (step, bool) { return part[min(i, len(part)-1)], i < len(part) })
			if again := (violation{}); errors.As(err, &again) && again.rule == first.rule {
				return done
			}
			return nil
		})
	}
	var lines []string
	for _, s := range steps {
		lines = append(lines, "    "+s.String())
	}
	t.Errorf("the shortest sequence found that does this:\n%s", strings.Join(lines, "\n"))
}
