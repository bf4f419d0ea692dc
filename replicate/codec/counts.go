package codec

import "fmt"

// Encoding describes how a chunk is sent, named after the source of most of its changed bytes.
type Encoding uint8

// The encodings.
const (
	EncodedNotice  Encoding = iota // unchanged: a notice
	EncodedZero                    // zeroes
	EncodedPatch                   // the same address, with few literal bytes
	EncodedCopy                    // earlier content from elsewhere in the group
	EncodedRepeat                  // content written earlier in the epoch
	EncodedStream                  // deflate streams, sent as their uncompressed content
	EncodedLiteral                 // literal bytes, compressed
	EncodedRaw                     // incompressible literal bytes
	EncodedDedup                   // content that the provider already stores, referenced by its location
	NumEncodings
)

var encodingNames = [NumEncodings]string{"notice", "zero", "patch", "copy", "repeat", "stream", "literal", "raw", "held"}

func (e Encoding) String() string {
	if e < NumEncodings {
		return encodingNames[e]
	}
	return fmt.Sprintf("Encoding(%d)", uint8(e))
}

// EncodingCount holds the totals for the chunks of one class and encoding.
type EncodingCount struct {
	Chunks uint64
	Bytes  uint64 // size of the chunks; for notices, size of the leaf blocks
	Wire   uint64 // pack bytes, including a proportional part of shared columns
}

// EncodingCounts is an EncodingCount for each class and encoding.
type EncodingCounts [numClasses][NumEncodings]EncodingCount

// Add adds the counts in o to c.
func (c *EncodingCounts) Add(o *EncodingCounts) {
	for i := range c {
		for k := range c[i] {
			c[i][k].Chunks += o[i][k].Chunks
			c[i][k].Bytes += o[i][k].Bytes
			c[i][k].Wire += o[i][k].Wire
		}
	}
}

// encodingOf returns the Encoding of a chunk of n bytes with the given matches. raw means that its
// literals are not compressed.
func encodingOf(n int, matches []match, raw bool) Encoding {
	var bytes [NumEncodings]int
	same := 0
	for i := range matches {
		m := &matches[i]
		switch {
		case m.op == opInner && m.inner.kind == innerApproximate:
			bytes[EncodedCopy] += m.n
		case m.op == opInner:
			bytes[EncodedStream] += m.n
		case m.op == opNear && m.from.volume == resultsVolume:
			bytes[EncodedRepeat] += m.n
		case m.op == opNear:
			bytes[EncodedCopy] += m.n
		default:
			same += m.n
		}

		n -= m.n
	}

	best := EncodedLiteral
	switch {
	case same > 0:
		best = EncodedPatch
	case raw:
		best = EncodedRaw
	}

	bytes[best] = n
	for e, got := range bytes {
		if got > bytes[best] {
			best = Encoding(e)
		}
	}

	return best
}
