package stamp

import (
	"errors"
	"fmt"
	"slices"
)

// ErrViolation is wrapped by every error from Check.
var ErrViolation = errors.New("not a prefix of the writes")

// Demand specifies the writes that a state must contain.
type Demand struct {
	answered Tick // writes acknowledged before this tick
	durable  Tick // writes made durable before this tick, by an acknowledged flush or by FUA
}

// ProcessDeath requires every acknowledged write. This is guarantee G1 when the gateway's process
// dies.
func ProcessDeath() Demand { return Demand{answered: never} }

// PowerLoss requires the writes covered by an acknowledged flush, and acknowledged FUA writes. This
// is guarantee G1 when power is lost.
func PowerLoss() Demand { return Demand{durable: never} }

// PowerLossAfter is like PowerLoss, but counts only flushes and FUA writes acknowledged before t.
// Use it when power was lost at an unknown time after t while requests continued.
func PowerLossAfter(t Tick) Demand { return Demand{durable: t} }

// AtLeast requires every write acknowledged before t. Use it for a recovery point that was
// committed after t, or a standby disk that has caught up since t.
func AtLeast(t Tick) Demand { return Demand{answered: t} }

// AnyPrefix requires no particular write, only that the state is the result of some prefix
// (guarantee G2).
func AnyPrefix() Demand { return Demand{} }

// Check verifies that s is the state after a prefix of the current round's writes, and that the
// prefix contains every write that d requires. The package documentation defines a prefix. The
// error describes the violation.
func (h *History) Check(s State, d Demand) error {
	return (&checker{round: h.round(), state: s}).check(d)
}

// CheckVolumes is like Check for a subset of the volumes, such as one group. It ignores the writes
// to other volumes and their blocks in s. Flushes to any volume still count, so d must not be a
// power loss demand.
func (h *History) CheckVolumes(s State, d Demand, volumes ...uint32) error {
	c := &checker{round: h.round(), state: s.Of(volumes...)}
	c.initial = State(c.initial).Of(volumes...)
	for _, op := range c.ops {
		if !slices.Contains(volumes, op.Place.Volume) {
			op.Blocks, op.Answered = 0, never
		}
	}
	return c.check(d)
}

func (c *checker) check(d Demand) error {
	c.index()
	if err := c.attribute(); err != nil {
		return err
	}
	if err := c.checkLost(); err != nil {
		return err
	}

	c.demand(d)
	c.closePrefix()
	if err := c.checkPairs(); err != nil {
		return err
	}
	return c.checkOrder()
}

// checker holds the state of one Check. in[i] reports whether ops[i] is in the smallest possible
// prefix.
type checker struct {
	round
	state   State
	touched map[Place][]*Op // every op of the round that touches the block, by ID
	in      []bool
}

func (c *checker) index() {
	c.in = make([]bool, len(c.ops))
	c.touched = map[Place][]*Op{}
	for _, op := range c.ops {
		for p := range op.places() {
			c.touched[p] = append(c.touched[p], op)
		}
	}
}

// places yields the blocks that op touches.
func (op *Op) places() func(func(Place) bool) {
	return func(yield func(Place) bool) {
		for i := range op.Blocks {
			if !yield(Place{op.Place.Volume, op.Place.Block + i}) {
				return
			}
		}
	}
}

func (c *checker) op(id ID) *Op              { return c.ops[id-c.first] }
func (c *checker) included(op *Op) bool      { return c.in[op.ID-c.first] }
func (c *checker) include(op *Op)            { c.in[op.ID-c.first] = true }
func (c *checker) wrote(id ID, p Place) bool { return slices.Contains(c.touched[p], c.op(id)) }

// attribute finds the write that produced each stamp and adds it to the prefix.
func (c *checker) attribute() error {
	for p, id := range c.state {
		switch {
		case id == c.initial[p]:
		case id < c.first:
			return fmt.Errorf("%w: %v shows write %d, of a past that was cut off before this round", ErrViolation, p, id)
		case id >= c.first+ID(len(c.ops)) || c.op(id).Zero || !c.wrote(id, p):
			return fmt.Errorf("%w: %v shows write %d, which did not write there", ErrViolation, p, id)
		default:
			c.include(c.op(id))
		}
	}

	return nil
}

// checkLost fails if a block had data at the start of the round and now reads as zeroes, although
// no request zeroed it.
func (c *checker) checkLost() error {
	for p, id := range c.initial {
		if c.state[p] == 0 && !slices.ContainsFunc(c.touched[p], func(op *Op) bool { return op.Zero }) {
			return fmt.Errorf("%w: %v shows zeroes, but it held %s and was never made zero", ErrViolation, p, c.show(id, p))
		}
	}
	return nil
}

// demand adds the writes that d requires to the prefix.
func (c *checker) demand(d Demand) {
	var covered Tick // every write acknowledged before this tick is durable
	for _, f := range c.flushes {
		if f.answered < d.durable {
			covered = max(covered, f.submitted)
		}
	}

	for _, op := range c.ops {
		durable := op.Answered < covered || op.FUA && op.Answered != never && op.Answered < d.durable
		if durable || op.Answered != never && op.Answered < d.answered {
			c.include(op)
		}
	}
}

// closePrefix adds each write that was acknowledged before some write of the prefix was submitted.
// The added writes were submitted even earlier, so one pass is enough.
func (c *checker) closePrefix() {
	var last Tick
	for _, op := range c.ops {
		if c.included(op) {
			last = max(last, op.Submitted)
		}
	}
	for _, op := range c.ops {
		if op.Answered < last {
			c.include(op)
		}
	}
}

// checkPairs finds violations that involve only two writes. It runs before checkOrder because its
// messages are clearer.
func (c *checker) checkPairs() error {
	for p, ops := range c.touched {
		id := c.state[p]
		for _, op := range ops {
			if !c.included(op) || op.ID == id {
				continue
			}
			if id == 0 && c.zeroedAfter(p, op) {
				continue
			}
			if id != 0 && id != c.initial[p] && c.op(id).Answered > op.Submitted {
				continue
			}
			if id == 0 && op.Zero {
				continue
			}
			return fmt.Errorf("%w: %v shows %s, but %s must have come later", ErrViolation, p, c.show(id, p), c.show(op.ID, p))
		}
	}

	return nil
}

// zeroedAfter reports whether a zeroing call may have come after op at p.
func (c *checker) zeroedAfter(p Place, op *Op) bool {
	for _, z := range c.touched[p] {
		if z.Zero && z.Answered > op.Submitted {
			return true
		}
	}
	return false
}

func (c *checker) show(id ID, p Place) string {
	if id == 0 {
		return "zeroes"
	}
	if id < c.first {
		return fmt.Sprintf("write %d of an earlier round", id)
	}

	op := c.op(id)
	kind := "write"
	if op.Zero {
		kind = "zeroing"
	}

	answer := "not answered"
	if op.Answered != never {
		answer = fmt.Sprintf("answered at %d", op.Answered)
	}

	return fmt.Sprintf("%s %d of %d blocks at %d (submitted at %d, %s)",
		kind, id, op.Blocks, op.Place.Block, op.Submitted, answer)
}
