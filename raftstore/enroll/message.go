package enroll

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Protocol is the ALPN name of the join protocol.
const Protocol = "weir-join/1"

// messageMax limits the size of a message in bytes, because the sender is not yet authenticated.
const messageMax = 64 << 10

// ErrMessage means that the input is not a valid message of this protocol.
var ErrMessage = errors.New("not a message of the join protocol")

// Request is the message that a joining machine sends.
type Request struct {
	Secret []byte `json:"secret"`
	Role   string `json:"role"`
	Name   string `json:"name"`
	CSR    []byte `json:"csr"` // PKCS #10, DER
}

// Reply is a node's response to a join or renewal request.
type Reply struct {
	Error       string   `json:"error,omitempty"` // the reason for a rejection
	Certificate []byte   `json:"certificate,omitempty"`
	Authority   []byte   `json:"authority,omitempty"` // the authority's certificate, DER
	Key         []byte   `json:"key,omitempty"`       // the authority's private key, PKCS #8; only for nodes
	Addresses   []string `json:"addresses,omitempty"` // HOST:PORT of the members
}

// WriteMessage writes m as JSON with a length prefix.
func WriteMessage(w io.Writer, m any) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(b) > messageMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrMessage, len(b), messageMax)
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

// ReadMessage reads one message into m, a *Request or *Reply.
func ReadMessage(r io.Reader, m any) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return fmt.Errorf("length of a message: %w", err)
	}

	n := binary.BigEndian.Uint32(head[:])
	if n > messageMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrMessage, n, messageMax)
	}

	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return fmt.Errorf("message of %d bytes: %w", n, err)
	}

	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		return fmt.Errorf("%w: %w", ErrMessage, err)
	}
	if d.More() {
		return fmt.Errorf("%w: more than one value", ErrMessage)
	}
	return nil
}
