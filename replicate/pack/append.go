package pack

import "encoding/binary"

// AppendHeader appends a pack header of the given kind to b, for building a pack incrementally.
func AppendHeader(b []byte, kind Kind) []byte {
	var head [HeaderBytes]byte
	putHeader(head[:], kind)
	return append(b, head[:]...)
}

// AppendFrame appends a frame with a copy of payload to b. The payload must be at most
// MaxPayloadBytes long. The caller defines the meaning of typ.
func AppendFrame(b []byte, typ uint8, payload []byte) []byte {
	at := len(b)
	b = append(BeginFrame(b), payload...)
	EndFrame(b, at, typ)
	return b
}

// BeginFrame reserves space for a frame header. The caller then appends the payload and calls
// EndFrame.
func BeginFrame(b []byte) []byte { return append(b, make([]byte, FrameHeadBytes)...) }

// EndFrame fills in the header of the frame b[at:]. The caller defines the meaning of typ.
func EndFrame(b []byte, at int, typ uint8) {
	head, payload := b[at:at+FrameHeadBytes], b[at+FrameHeadBytes:]
	clear(head)
	head[4] = typ
	binary.LittleEndian.PutUint32(head[8:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(head, frameSum(head, payload))
}

// ParseFrame reads the frame that b begins with; at is its offset in the pack, for errors. The
// payload aliases b.
func ParseFrame(b []byte, at uint32) (Frame, error) { return parseFrame(b, at) }
