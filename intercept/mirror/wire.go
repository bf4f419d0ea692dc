package mirror

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
)

// Conns is the number of connections of a link. The write log has one for itself, so that destaging
// cannot delay a host's write.
const Conns = 2

const (
	magic   = "WEIRMIRR"
	version = 3

	headerBytes = 40
	payloadMax  = 1 << 20 // bytes; also the longest range of one write or hash request
	pathMax     = 4096    // bytes
)

// op is the type of a message.
type op uint8

const (
	opHello op = 1 + iota
	opMkdir
	opCreate
	opRename
	opRemove
	opSyncDir
	opOpen
	opClose
	opWrite
	opTruncate
	opAllocate
	opPunch
	opSync
	opWriteback
	opDrop
	opFree
	opList
	opRefresh
	opSize
	opSeek
	opHash
	opReply
	opPart
	opFail
	opRead
)

// opSpec gives the limits of one type of message.
type opSpec struct {
	name       string
	tagged     bool  // it is a request that gets a reply, or that reply
	payloadMax int   // bytes
	nMax       int64 // the highest value of the field n
}

var opSpecs = [...]opSpec{
	opHello:     {"hello", false, len(magic), 0},
	opMkdir:     {"mkdir", true, pathMax, 0},
	opCreate:    {"create", true, pathMax, 0},
	opRename:    {"rename", true, 2*pathMax + 1, 0},
	opRemove:    {"remove", true, pathMax, 0},
	opSyncDir:   {"syncdir", true, pathMax, 0},
	opOpen:      {"open", true, pathMax, 0},
	opClose:     {"close", false, 0, 0},
	opWrite:     {"write", false, payloadMax, payloadMax},
	opTruncate:  {"truncate", false, 0, 0},
	opAllocate:  {"allocate", false, 0, math.MaxInt64},
	opPunch:     {"punch", false, 0, math.MaxInt64},
	opSync:      {"sync", true, 0, 0},
	opWriteback: {"writeback", false, 0, math.MaxInt64},
	opDrop:      {"drop", false, 0, math.MaxInt64},
	opFree:      {"free", true, 0, 0},
	opList:      {"list", true, 0, 0},
	opRefresh:   {"refresh", true, 0, 0},
	opSize:      {"size", true, 0, 0},
	opSeek:      {"seek", true, 0, 0},
	opHash:      {"hash", true, 0, payloadMax},
	opReply:     {"reply", true, payloadMax, math.MaxInt64},
	opPart:      {"part", true, payloadMax, 0},
	opFail:      {"fail", false, pathMax, 0},
	opRead:      {"read", true, pathMax, payloadMax},
}

func (o op) String() string { return opSpecs[o].name }

// message is the unit of the protocol in both directions.
type message struct {
	op      op
	tag     uint64 // connects a reply to its request
	handle  uint64 // names an open file
	off, n  int64
	payload []byte
}

// putHeader encodes the header of m, for a payload of the given length.
func (m *message) putHeader(b []byte, length int) {
	binary.LittleEndian.PutUint32(b, uint32(m.op))
	binary.LittleEndian.PutUint32(b[4:], uint32(length))
	binary.LittleEndian.PutUint64(b[8:], m.tag)
	binary.LittleEndian.PutUint64(b[16:], m.handle)
	binary.LittleEndian.PutUint64(b[24:], uint64(m.off))
	binary.LittleEndian.PutUint64(b[32:], uint64(m.n))
}

func (m *message) appendTo(b []byte) []byte {
	var header [headerBytes]byte
	m.putHeader(header[:], len(m.payload))
	return append(append(b, header[:]...), m.payload...)
}

// decoder reads the messages of one connection.
type decoder struct {
	r      *bufio.Reader
	header [headerBytes]byte
	buf    []byte
}

func newDecoder(r io.Reader) *decoder { return &decoder{r: bufio.NewReaderSize(r, 64<<10)} }

// next returns the next message, whose payload is valid until the following call. It checks the
// header before it allocates memory.
func (d *decoder) next() (message, error) {
	b := d.header[:]
	if _, err := io.ReadFull(d.r, b); err != nil {
		return message{}, fmt.Errorf("read from the mirror link: %w", err)
	}

	kind, length := binary.LittleEndian.Uint32(b), int64(binary.LittleEndian.Uint32(b[4:]))
	if kind == 0 || kind >= uint32(len(opSpecs)) {
		return message{}, fmt.Errorf("%w: unknown type %d", ErrProtocol, kind)
	}

	m := message{
		op:     op(kind),
		tag:    binary.LittleEndian.Uint64(b[8:]),
		handle: binary.LittleEndian.Uint64(b[16:]),
		off:    int64(binary.LittleEndian.Uint64(b[24:])),
		n:      int64(binary.LittleEndian.Uint64(b[32:])),
	}

	switch spec := opSpecs[kind]; {
	case length > int64(spec.payloadMax) || m.op == opWrite && length > m.n:
		return message{}, fmt.Errorf("%w: %v with a payload of %d bytes", ErrProtocol, m.op, length)
	case m.off < 0 || m.n < 0 || m.n > spec.nMax || m.n > math.MaxInt64-m.off:
		return message{}, fmt.Errorf("%w: %v of the range %d+%d", ErrProtocol, m.op, m.off, m.n)
	case spec.tagged != (m.tag != 0):
		return message{}, fmt.Errorf("%w: %v with tag %d", ErrProtocol, m.op, m.tag)
	}

	d.buf = slices.Grow(d.buf[:0], int(length))[:length]
	if _, err := io.ReadFull(d.r, d.buf); err != nil {
		return message{}, fmt.Errorf("read from the mirror link: %w", err)
	}

	m.payload = d.buf
	return m, nil
}

// hello returns the first message that each side sends on each connection.
func hello(linkID uint64, version int64) []byte {
	return (&message{op: opHello, handle: linkID, off: version, payload: []byte(magic)}).appendTo(nil)
}

// hello reads the first message of a connection, and returns the link's ID and the protocol version
// in it. It refuses an older version.
func (d *decoder) hello() (linkID uint64, offered int64, err error) {
	m, err := d.next()
	if err == nil && (m.op != opHello || string(m.payload) != magic) {
		err = fmt.Errorf("%w: the connection does not begin with a greeting", ErrProtocol)
	}
	if err == nil && m.off < version {
		err = fmt.Errorf("%w: the partner has version %d of the protocol, which is too old. Upgrade it", ErrProtocol, m.off)
	}
	return m.handle, m.off, err
}

// abort closes c without waiting. Closing a TLS connection would first write to it, which blocks if
// the other side has stopped.
func abort(c net.Conn) {
	if tls, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = tls.NetConn()
	}
	c.Close()
}
