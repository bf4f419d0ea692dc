package replicate

import (
	"math"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// steadyGroup drives a pacer on two cores with one epoch of a database each second.
type steadyGroup struct {
	now   time.Time
	all   loadAverage
	pacer *pacer

	cores    float64 // that packaging uses at pressure 0; it uses a third of that at codec.MaxPressure
	slowdown float64 // elapsed time of packaging for each second of processor time
	linkWait time.Duration
	others   time.Duration // processor time of other groups during an epoch
}

// settle runs enough epochs for the pressure to settle, and returns it.
func (g *steadyGroup) settle(t *testing.T) codec.Pressure {
	t.Helper()
	if g.pacer == nil {
		g.now = time.Unix(1e9, 0)
		g.pacer = newPacer(func() time.Time { return g.now }, 2, &g.all)
	}

	var previous, e effort
	for range 30 {
		previous = e
		e = g.pacer.choose(demand{bytes: 2 * burstMin, writes: 4000, backlog: 4 * burstMin})
		if !e.Steady || e.Bulk {
			t.Fatalf("a database with a backlog got the effort of a burst: %+v", e)
		}
		cpu := g.cores * (1 - float64(e.Pressure)*2/3) * float64(time.Second)
		times := stages.Times{stages.Packaging: time.Duration(cpu * max(1, g.slowdown)), stages.Link: g.linkWait}
		g.now = g.now.Add(times.Busy())
		g.all.add(g.now, g.others, time.Second)
		g.pacer.committed(e, stages.Epoch{Times: times, CPU: time.Duration(cpu), PackBytes: 500e3})
		g.now = g.now.Add(max(0, time.Second-times.Busy()))
	}

	if math.Abs(float64(e.Pressure-previous.Pressure)) > 0.01 {
		t.Fatalf("the pressure still moves from %.2f to %.2f", previous.Pressure, e.Pressure)
	}
	return e.Pressure
}

func TestPressureRisesGraduallyWithTheLoad(t *testing.T) {
	var before codec.Pressure
	for cores := 0.05; cores < 2.9; cores += 0.05 {
		got := (&steadyGroup{cores: cores}).settle(t)
		if got <= before || got > before+0.05 {
			t.Errorf("the pressure goes from %.3f to %.3f at %.2f cores", before, got, cores)
		}
		before = got
	}
	if before < 0.95 {
		t.Errorf("the pressure of an overloaded group is only %.2f", before)
	}
}

func TestWhatTheBudgetCharges(t *testing.T) {
	alone := (&steadyGroup{cores: 0.3}).settle(t)
	if got := (&steadyGroup{cores: 0.3, slowdown: 20}).settle(t); got > alone {
		t.Errorf("other programs raise the pressure from %.2f to %.2f", alone, got)
	}
	if got := (&steadyGroup{cores: 0.3, linkWait: time.Second / 2}).settle(t); got != 0 {
		t.Errorf("the pressure is %.2f although the link takes longer than packaging", got)
	}
	if got := (&steadyGroup{cores: 0.3, others: 2 * time.Second}).settle(t); got < 2*alone || got == codec.MaxPressure {
		t.Errorf("the pressure is %.2f alone, and %.2f beside groups that use all cores", alone, got)
	}
}

func TestPressureEndsWithTheLoad(t *testing.T) {
	g := &steadyGroup{cores: 2}
	g.settle(t)
	g.now = g.now.Add(pauseMin)
	if got := g.pacer.budget.pressure(); got != 0 {
		t.Errorf("the pressure is %.2f after a pause", got)
	}
	g.cores = 0.02
	if got := g.settle(t); got > 0.03 {
		t.Errorf("the pressure is %.2f after the load has fallen", got)
	}
}
