package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	totalSteps = flag.Int("steps", 0, "steps of the random operator (default 100, and 40 with -short)")
	shrinkTime = flag.Duration("shrink", 2*time.Minute, "how long to shrink a failing sequence")
	patience   = flag.Duration("patience", time.Minute, "after how long an operation counts as one that does not end")
)

// sequenceSteps is how many steps run on one set of daemons. It keeps a failing sequence short
// enough to shrink.
const sequenceSteps = 100

// step is what the operator does between two checks of the model.
type step struct {
	commands  []command     // run concurrently
	kill      string        // the daemon that is killed and started again; empty for none
	interrupt bool          // the commands are interrupted
	nodeFree  int64         // if positive, the node's store has only this many free bytes while the commands run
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
	case s.nodeFree > 0:
		text += fmt.Sprintf("  # the node has %d free bytes", s.nodeFree)
	}

	return text
}

func TestRandomOperator(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	binary, err := harness.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	left := *totalSteps
	if left == 0 {
		if left = sequenceSteps; testing.Short() {
			left = 40
		}
	}

	tally := map[string]*outcomes{}
	for ; left > 0 && !t.Failed(); left -= sequenceSteps {
		operator, n, w := &chooser{rng: rand.New(rand.NewPCG(testenv.Seed(t), 0))}, min(left, sequenceSteps), &world{binary: binary}
		done, err := w.play(t.Context(), n, operator.step, func(i int, s step, results []result) {
			for i, r := range results {
				count(tally, s.commands[i], r)
			}
			testenv.Progress(t, "%3d %v: %q", i+1, s, results)
		})
		if err != nil {
			t.Errorf("step %d: %v\nthe logs and data directories are in %s", len(done), err, w.dir)
			t.Errorf("the shortest sequence found that does this:\n%s", shortest(t, binary, done, err))
		} else if err := os.RemoveAll(w.dir); err != nil {
			t.Error(err)
		}
	}

	for _, verb := range slices.Sorted(maps.Keys(tally)) {
		t.Logf("%-20s %+v", verb, *tally[verb])
	}
}

// outcomes counts how the commands of one kind have ended, to show what a run has covered.
type outcomes struct{ done, refused, other int }

// play starts the daemons, runs the n steps that next returns, and kills the daemons. It stops
// early if a rule is violated. It calls ran after each step, and returns the steps that it has run.
func (w *world) play(ctx context.Context, n int, next func(now *state, i int) step, ran func(i int, s step, results []result)) (done []step, err error) {
	defer func() { err = errors.Join(err, w.stop()) }()
	if err := w.start(ctx); err != nil {
		return nil, err
	}

	m := newModel(w)
	m.now, err = w.observe(ctx)
	for i := 0; i < n && err == nil; i++ {
		var results []result
		done = append(done, next(m.now, i))
		results, err = m.run(ctx, done[i])
		ran(i, done[i], results)
	}

	return done, err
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

// shortest shrinks a sequence that has failed with err, and returns its command lines.
func shortest(t *testing.T, binary string, steps []step, err error) string {
	ctx, cancel := context.WithTimeout(t.Context(), *shrinkTime)
	defer cancel()

	if first := (violation{}); errors.As(err, &first) {
		steps = shrink(ctx, steps, func(part []step) []step {
			w := &world{binary: binary}
			done, err := w.play(t.Context(), len(part), func(_ *state, i int) step { return part[i] }, func(int, step, []result) {})
			testenv.Progress(t, "a replay of %d steps: %v", len(part), errors.Join(err, os.RemoveAll(w.dir)))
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

	return strings.Join(lines, "\n")
}
