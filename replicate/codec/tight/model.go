package tight

import (
	"math"

	"github.com/weirstor/weir/replicate/codec/arith"
)

// Sizes of the model. All of them are a part of the format.
const (
	orders    = 5               // number of contexts
	inputs    = orders + 2      // mixer inputs: the contexts, the match prediction and a bias
	slotBits  = 14              // log2 of the size of a context's table
	matchMin  = 3               // matching bytes needed before the next byte is predicted from a match
	matchMax  = 15              // match lengths are capped at this
	countMax  = 60              // observed bits after which a slot's learning rate stops falling
	pointBits = arith.PointBits // fractional bits of weights and probabilities
	learnBits = 12              // right shift that sets the mixer's learning rate
	lastBits  = 12              // log2 of the size of model.last
	pairBits  = 10              // log2 of the size of model.after
	placeMax  = 40              // positions within a run are capped at this
)

// slot holds the probability p that a bit is set, and the number n of bits observed.
type slot struct{ p, n uint16 }

// learn moves the probability towards bit, in steps that shrink as n grows.
func (s *slot) learn(bit int) {
	s.p = uint16(int32(s.p) + (int32(-bit)&math.MaxUint16-int32(s.p))*2/int32(2*s.n+3))
	s.n = min(s.n+1, countMax)
}

// model predicts bits. Each context yields a probability from the bits seen in that context before.
// A mixer, a single neuron that learns which contexts to trust, combines them into one probability.
// All arithmetic uses integers, so the result is the same on every machine.
type model struct {
	slots   [orders][1 << slotBits]slot
	matches [matchMax + 1]slot                   // probability that a match predicts correctly, by match length
	weights [Kinds][inputs]int32                 // mixer weights, by kind of run
	last    [1 << lastBits]uint16                // latest position in seen, by hash of the three bytes that end there
	seen    [trainingDataMax + BytesMax + 1]byte // all bytes so far, starting at index 1
	n       int                                  // number of bytes in seen
	after   [1 << pairBits]byte                  // the byte that last followed each pair of bytes in this stream, by hash

	kind    int
	recent  uint64 // the last bytes of this run, the newest in the low bits
	at      int    // position in this run
	match   int    // position in seen of the byte that the match predicts; 0: no match
	agreed  int    // length of the match
	partial uint32 // a 1 bit, followed by the bits of the current byte so far

	hashes  [orders]uint32 // context hashes for the current byte
	used    [orders]uint32 // slots used for the last prediction
	signals [inputs]int32  // mixer inputs of the last prediction
	matched int            // the bit that the match predicted; -1: none
	mixed   int32          // the last predicted probability
}

// stream resets the state that belongs to one stream.
func (m *model) stream() { m.after = [1 << pairBits]byte{} }

// begin starts a run of the given kind.
func (m *model) begin(kind int) {
	m.kind, m.recent, m.at, m.match, m.agreed = kind, 0, 0, 0, 0
	m.next()
}

// pair returns the entry of m.after for the last two bytes.
func (m *model) pair() *byte { return &m.after[uint16(m.recent)*0x9e37>>(16-pairBits)] }

// next computes the contexts for the next byte: the previous byte, the previous three bytes, the
// position in the run, the two bytes before the previous two, and the byte that last followed the
// previous two.
func (m *model) next() {
	m.partial = 1
	kind, r := uint64(m.kind), m.recent
	for i, v := range [orders]uint64{r & 0xff, r & 0xffffff, uint64(min(m.at, placeMax)), r >> 16 & 0xffff, uint64(*m.pair())} {
		m.hashes[i] = uint32((v<<5 | kind + 1) * 0x9e3779b97f4a7c15 >> 32)
	}
}

// predict returns the probability that the next bit is set, scaled by 1<<pointBits.
func (m *model) predict() uint32 {
	w, sum := &m.weights[m.kind], int64(0)
	for i := range orders {
		k := m.hashes[i] + m.partial*0x9e3779b1
		k = (k ^ k>>15) * 0x2c1b3c6d >> (32 - slotBits)
		s, x := m.slots[i][k], int32(0)
		if s.n > 0 {
			x = arith.Stretch(s.p) * int32(min(s.n+1, 4)) / 4
		}
		m.used[i], m.signals[i] = k, x
		sum += int64(w[i]) * int64(x)
	}

	m.signals[orders], m.signals[orders+1] = m.matching(), 256
	sum += int64(w[orders])*int64(m.signals[orders]) + int64(w[orders+1])*256
	m.mixed = max(32, min(1<<pointBits-32, arith.Squash(sum>>pointBits)))
	return uint32(m.mixed)
}

// matching returns the mixer input from the match. It is 0 once the current byte differs from the
// predicted one.
func (m *model) matching() int32 {
	m.matched = -1
	next := uint32(m.seen[m.match]) | 1<<8
	bits := 0
	for v := m.partial; v > 1; v >>= 1 {
		bits++
	}

	if m.match == 0 || next>>(8-bits) != m.partial {
		return 0
	}

	m.matched = int(next >> (7 - bits) & 1)
	x := arith.Stretch(m.matches[min(m.agreed, matchMax)].p)
	if m.matched == 0 {
		return -x
	}
	return x
}

// learn updates the model with the actual value of the bit that it just predicted.
func (m *model) learn(bit int) {
	off := int32(bit<<pointBits) - m.mixed
	w := &m.weights[m.kind]
	for i, x := range m.signals {
		w[i] += (x*(off>>4) + 1<<(learnBits-1)) >> learnBits
	}

	for i, k := range m.used {
		m.slots[i][k].learn(bit)
	}

	if m.matched >= 0 {
		m.matches[min(m.agreed, matchMax)].learn(1 ^ bit ^ m.matched)
	}
	if m.partial = m.partial<<1 | uint32(bit); m.partial >= 1<<8 {
		m.end(byte(m.partial))
	}
}

// end records a completed byte, and looks for an earlier occurrence of the last bytes.
func (m *model) end(b byte) {
	if m.match > 0 && m.seen[m.match] == b {
		m.match, m.agreed = m.match+1, m.agreed+1
	} else {
		m.match, m.agreed = 0, 0
	}

	if m.at > 0 {
		*m.pair() = b
	}

	m.n++
	m.seen[m.n] = b
	m.at++
	m.recent = m.recent<<8 | uint64(b)

	if m.at >= matchMin {
		last := &m.last[uint32(m.recent&0xffffff)*0x9e3779b1>>(32-lastBits)]
		if m.match == 0 && *last > 0 {
			m.follow(int(*last))
		}
		*last = uint16(m.n)
	}

	m.next()
}

// follow starts a match that predicts seen[p+1], if the bytes up to p match at least the last
// matchMin bytes.
func (m *model) follow(p int) {
	n := 0
	for n < min(p, m.at, matchMax) && m.seen[p-n] == m.seen[m.n-n] {
		n++
	}
	if n >= matchMin {
		m.match, m.agreed = p+1, n
	}
}

// start initialises an untrained model.
func (m *model) start() {
	for i := range m.slots {
		for k := range m.slots[i] {
			m.slots[i][k].p = 1 << (pointBits - 1)
		}
	}

	for i := range m.matches {
		m.matches[i] = slot{uint16(1<<pointBits - 1 - 1<<pointBits/(i+2)), 4}
	}

	for i := range m.weights {
		for k := range orders + 1 {
			m.weights[i][k] = 3 << pointBits / 10
		}
	}
}
