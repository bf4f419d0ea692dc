package client

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
)

// sendHandshake sends in one write what the steps of Client.enter send one after the other.
func sendHandshake(conn net.Conn, p Place, metaContext string) error {
	if p.TLS {
		return errors.New("a handshake with TLS cannot be pipelined")
	}
	b := bytes.NewBuffer(binary.BigEndian.AppendUint32(nil, flagFixed|flagNoZeroes))
	_ = sendOption(b, optStructured, nil) // a buffer does not fail
	_ = sendOption(b, optSetMetaContext, contextRequest(p.Export, metaContext))
	_ = sendOption(b, optGo, goRequest(p.Export))
	_, err := b.WriteTo(conn)
	return err
}

// repliesOnly discards writes. It lets the steps of a handshake that has already been sent read
// their replies.
type repliesOnly struct{ net.Conn }

func (repliesOnly) Write(p []byte) (int, error) { return len(p), nil }
