package link

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
)

// Limits of one message, in bytes. The smaller one applies until the peer is authenticated.
const (
	prefaceBytesMax = 4 << 10
	messageBytesMax = 1 << 20
)

// conn is a TLS connection whose Close never waits. The Close of tls.Conn sends an alert, which
// blocks if the peer is frozen.
type conn struct{ *tls.Conn }

// Close implements net.Conn.
func (c conn) Close() error { return c.NetConn().Close() }

// writeMessage writes v as JSON, after its length.
func writeMessage[T any](w io.Writer, v T) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	return err
}

// readMessage reads one message, and no byte beyond it.
func readMessage[T any](r io.Reader, bytesMax uint32) (v T, err error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return v, err
	}

	n := binary.BigEndian.Uint32(length[:])
	if n > bytesMax {
		return v, fmt.Errorf("a message has %d bytes, and the limit is %d", n, bytesMax)
	}

	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return v, err
	}
	return v, json.Unmarshal(body, &v)
}

// Link is the set of connections between two members.
type Link struct {
	conns []net.Conn // the control connection, then the data connections
}

// Data returns the data connections. They have the same order on both members.
func (l *Link) Data() []net.Conn { return l.conns[1:] }

// Close closes all connections at once. It may be called more than once, and from any goroutine.
func (l *Link) Close() {
	for _, c := range l.conns {
		_ = c.Close() // it fails only if it is closed already
	}
}

// Send writes a message to the control connection. It is safe for concurrent use.
func Send[T any](l *Link, message T) error { return writeMessage(l.conns[0], message) }

// Receive reads the next message from the control connection. Only one goroutine may call it.
func Receive[T any](l *Link) (T, error) { return readMessage[T](l.conns[0], messageBytesMax) }
