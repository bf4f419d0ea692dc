package arith

// PointBits is the number of fractional bits of a probability.
const PointBits = 16

// Encoder writes a stream of bits. The zero value is not valid.
type Encoder struct {
	out    []byte
	lo, hi uint32 // the current range
}

// NewEncoder returns an Encoder that appends to dst.
func NewEncoder(dst []byte) Encoder { return Encoder{out: dst, hi: ^uint32(0)} }

// middle returns the end of the part of [lo, hi] that stands for a set bit of probability p.
func middle(lo, hi, p uint32) uint32 { return lo + uint32(uint64(hi-lo)*uint64(p)>>PointBits) }

// Encode writes a bit. p is the probability that it is set, and must be below 1<<PointBits.
func (e *Encoder) Encode(bit int, p uint32) {
	if mid := middle(e.lo, e.hi, p); bit == 1 {
		e.hi = mid
	} else {
		e.lo = mid + 1
	}
	for (e.lo^e.hi)>>24 == 0 {
		e.out = append(e.out, byte(e.hi>>24))
		e.lo, e.hi = e.lo<<8, e.hi<<8|0xff
	}
}

// Len returns the length of the output so far, including the initial dst. Finish may add up to four
// bytes.
func (e *Encoder) Len() int { return len(e.out) }

// Finish returns dst with the stream appended. It ends the stream with the fewest bytes that,
// padded with zeroes, lie in the current range.
func (e *Encoder) Finish() []byte {
	for n := range 5 {
		step := uint64(1) << (32 - 8*n)
		if v := (uint64(e.lo) + step - 1) / step * step; v <= uint64(e.hi) {
			for i := range n {
				e.out = append(e.out, byte(v>>(24-8*i)))
			}
			break
		}
	}
	return e.out
}

// Decoder reads the output of an Encoder. The zero value is not valid.
type Decoder struct {
	in     []byte
	lo, hi uint32
	v      uint32 // the next four input bytes, padded with zeroes after the end
}

// NewDecoder returns a Decoder for the stream in.
func NewDecoder(in []byte) Decoder {
	d := Decoder{in: in, hi: ^uint32(0)}
	for range 4 {
		d.shift()
	}
	return d
}

func (d *Decoder) shift() {
	d.v <<= 8
	if len(d.in) > 0 {
		d.v |= uint32(d.in[0])
		d.in = d.in[1:]
	}
}

// Decode reads a bit that was written with the probability p. A damaged stream yields arbitrary
// bits.
func (d *Decoder) Decode(p uint32) (bit int) {
	if mid := middle(d.lo, d.hi, p); d.v <= mid {
		bit, d.hi = 1, mid
	} else {
		d.lo = mid + 1
	}
	for (d.lo^d.hi)>>24 == 0 {
		d.lo, d.hi = d.lo<<8, d.hi<<8|0xff
		d.shift()
	}
	return bit
}

// Left returns the number of unread bytes. It is 0 after the last bit of a valid stream.
func (d *Decoder) Left() int { return len(d.in) }
