package tight

import "math"

// Sizes of the model. All of them are a part of the format.
const (
	orders    = 5          // contexts that are looked up
	inputs    = orders + 2 // of the mixer: these, what a match foretells, and a constant
	slotBits  = 14         // of a context's table
	matchMin  = 3          // bytes that agree before what followed them is foretold
	matchMax  = 15         // more of them count as so many
	countMax  = 60         // bits after which a slot learns no slower
	pointBits = 16         // of weights and probabilities, after the point
	learnBits = 12         // by which the mixer's steps are shifted
	lastBits  = 12         // of the table of locations
	pairBits  = 10         // of the table of what followed two bytes
	placeMax  = 40         // in a run; what stands farther counts as there
)

// slot is how often a bit was set: a probability, and how many bits it has seen.
type slot struct{ p, n uint16 }

// learn moves the probability towards bit, the less the more it has seen.
func (s *slot) learn(bit int) {
	s.p = uint16(int32(s.p) + (int32(-bit)&math.MaxUint16-int32(s.p))*2/int32(2*s.n+3))
	s.n = min(s.n+1, countMax)
}

// model foretells bits: contexts look up how often a bit was set after them, and a mixer, a neuron that learns which of
// them to trust, makes one probability of these. It counts in whole numbers, so that it is the same on every machine.
type model struct {
	slots   [orders][1 << slotBits]slot
	matches [matchMax + 1]slot              // how often what a match foretells is right, by its length
	weights [Kinds][inputs]int32            // by kind of the bytes
	last    [1 << lastBits]uint16           // where in seen the last bytes stood before
	seen    [learnedMax + BytesMax + 1]byte // from 1 on
	n       int                             // how much of it is filled
	after   [1 << pairBits]byte             // what followed two bytes last, in this stream

	kind    int
	recent  uint64 // the last bytes of this run, the latest lowest
	at      int    // bytes of this run
	match   int    // where in seen stands what a match foretells; 0: there is none
	agreed  int    // bytes before that agree
	partial uint32 // the bits of the byte so far, after a one

	hashes  [orders]uint32 // of the contexts of this byte
	used    [orders]uint32 // slots that the last bit was foretold from
	signals [inputs]int32  // what the mixer was given for it
	matched int            // the bit that the match foretold; -1: none
	mixed   int32          // the probability
}

// knots are 1<<pointBits / (1 + exp(-x)) for x from -8 to 8, in steps of a half.
var knots = [33]int32{
	22, 36, 60, 98, 162, 267, 439, 720, 1179, 1921, 3108, 4971, 7812, 11955, 17625, 24743, 32768,
	40793, 47911, 53581, 57724, 60565, 62428, 63615, 64357, 64816, 65097, 65269, 65374, 65438, 65476, 65500, 65514,
}

// squashed are probabilities by ln(p / (1 - p)), 8 bits after the point, from -8 on; stretched is the inverse, for p in steps of
// 1/4096.
var stretched, squashed = curves()

func curves() (stretch, squash [4096]int32) {
	for i := range squash {
		k, f := i>>7, int32(i&127)
		squash[i] = (knots[k]*(128-f) + knots[k+1]*f) >> 7
	}
	at := 0
	for p := range stretch {
		for at < len(squash)-1 && squash[at] < int32(p<<4) {
			at++
		}
		stretch[p] = int32(at) - 2048
	}
	return stretch, squash
}

// stream begins a stream.
func (m *model) stream() { m.after = [1 << pairBits]byte{} }

// begin begins a run of bytes of a kind.
func (m *model) begin(kind int) {
	m.kind, m.recent, m.at, m.match, m.agreed = kind, 0, 0, 0, 0
	m.next()
}

// pair is the slot of the last two bytes in after.
func (m *model) pair() *byte { return &m.after[uint16(m.recent)*0x9e37>>(16-pairBits)] }

// next sets the contexts of the next byte: the byte before it; three of them; where in the run it stands; the two before the last
// two; and what followed the last two before.
func (m *model) next() {
	m.partial = 1
	kind, r := uint64(m.kind), m.recent
	for i, v := range [orders]uint64{r & 0xff, r & 0xffffff, uint64(min(m.at, placeMax)), r >> 16 & 0xffff, uint64(*m.pair())} {
		m.hashes[i] = uint32((v<<5 | kind + 1) * 0x9e3779b97f4a7c15 >> 32)
	}
}

// foretell returns the probability that the next bit is set, of 1<<pointBits.
func (m *model) foretell() uint32 {
	w, sum := &m.weights[m.kind], int64(0)
	for i := range orders {
		k := m.hashes[i] + m.partial*0x9e3779b1
		k = (k ^ k>>15) * 0x2c1b3c6d >> (32 - slotBits)
		s, x := m.slots[i][k], int32(0)
		if s.n > 0 {
			x = stretched[s.p>>4] * int32(min(s.n+1, 4)) / 4
		}
		m.used[i], m.signals[i] = k, x
		sum += int64(w[i]) * int64(x)
	}
	m.signals[orders], m.signals[orders+1] = m.matching(), 256
	sum += int64(w[orders])*int64(m.signals[orders]) + int64(w[orders+1])*256
	m.mixed = max(32, min(1<<pointBits-32, squashed[max(0, min(4095, sum>>pointBits+2048))]))
	return uint32(m.mixed)
}

// matching is the signal of the match: nothing once the byte differs from what it foretold.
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
	x := stretched[m.matches[min(m.agreed, matchMax)].p>>4]
	if m.matched == 0 {
		return -x
	}
	return x
}

// learn tells the model what the bit was that it foretold.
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

// end notes a whole byte, and looks for where the last ones stood before.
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

// follow makes what stands after the byte at p of seen the match, if enough before that agrees.
func (m *model) follow(p int) {
	n := 0
	for n < min(p, m.at, matchMax) && m.seen[p-n] == m.seen[m.n-n] {
		n++
	}
	if n >= matchMin {
		m.match, m.agreed = p+1, n
	}
}

// start makes a model that has seen nothing.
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
