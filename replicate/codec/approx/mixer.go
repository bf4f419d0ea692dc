package approx

import "github.com/weirstor/weir/replicate/codec/arith"

const (
	contexts    = 5  // per mixed decision
	counterBits = 16 // log2 of the number of counters
	countMax    = 255
	mixerRate   = 13 // right shift that sets the learning rate of the weights
	weightMax   = 8 << arith.PointBits
)

// counter estimates the probability of a set bit. Its upper 24 bits hold that probability minus a
// half, as a signed number, and its low byte counts the observed bits. The zero value knows
// nothing.
type counter int32

// steps holds the share of its error by which a counter moves, by its count.
var steps = func() (t [countMax + 1]int64) {
	for n := range t {
		t[n] = 2 << 16 / int64(2*n+3)
	}
	return t
}()

func (c counter) probability() uint16 { return uint16(c>>16) ^ 1<<15 }

func (c *counter) learn(bit int) {
	p, n := int64(*c>>8), *c&0xff
	p += (int64(bit)*(1<<24-1) - 1<<23 - p) * steps[n] >> 16
	*c = counter(p<<8) | min(n+1, countMax)
}

// weights combine the predictions of the contexts. They are stored minus initialWeight, so the zero
// value is ready for use.
type weights [contexts + 1]int32

const initialWeight = 3 << arith.PointBits / 10

// coder writes or reads bits, and learns from them. Its methods take the bit to write, which is
// ignored when reading, and return the bit that was written or read. The model thus has one code
// path for both directions.
type coder struct {
	writing  bool
	out      arith.Encoder
	in       arith.Decoder
	counters [1 << counterBits]counter
}

func (c *coder) code(bit int, p uint32) int {
	if !c.writing {
		return c.in.Decode(p)
	}
	c.out.Encode(bit, p)
	return bit
}

// plain codes a bit with the prediction of one counter.
func (c *coder) plain(bit int, k *counter) int {
	bit = c.code(bit, min(max(uint32(k.probability()), 8), 1<<arith.PointBits-8))
	k.learn(bit)
	return bit
}

// mixed codes a bit with the combined predictions of several contexts. kind distinguishes the
// decisions that use equal contexts.
func (c *coder) mixed(bit int, w *weights, kind uint32, x *[contexts]uint32) int {
	var used [contexts]*counter
	var signals [contexts]int32
	sum := int64(w[contexts]) << 8
	for i := range contexts {
		k := &c.counters[(x[i]*0x2c1b3c6d+kind*contexts+uint32(i))*0x9e3779b1>>(32-counterBits)]
		used[i], signals[i] = k, arith.Stretch(k.probability())
		sum += int64(w[i]+initialWeight) * int64(signals[i])
	}

	p := arith.Squash(sum >> arith.PointBits)
	bit = c.code(bit, uint32(p))
	miss := (int32(bit)<<arith.PointBits - p) >> 4

	for _, k := range used {
		k.learn(bit)
	}

	if miss > 2 || miss < -3 { // most bits are predicted too well to change the weights
		for i, s := range signals {
			w[i] = min(max(w[i]+(s*miss+1<<(mixerRate-1))>>mixerRate, -weightMax), weightMax)
		}
		w[contexts] = min(max(w[contexts]+(256*miss+1<<(mixerRate-1))>>mixerRate, -weightMax), weightMax)
	}

	return bit
}

func bitOf(b bool) int {
	if b {
		return 1
	}
	return 0
}
