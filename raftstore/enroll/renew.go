package enroll

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"
)

// RenewProtocol is the name, in the TLS handshake, of the conversation in which a machine gets a later end for its certificate. The
// handshake is the whole request: the machine shows the certificate, which may have ended. The node writes one Reply.
const RenewProtocol = "weir-renew/1"

// renewTimeout bounds the attempt at one address.
const renewTimeout = 5 * time.Second

// Renew asks the nodes at addresses, one after the other, to renew the certificate of conf, and returns the new one, DER. The error
// has what each node said; it is ErrRefused when one has answered.
func Renew(ctx context.Context, conf *tls.Config, addresses []string) ([]byte, error) {
	conf = conf.Clone()
	conf.NextProtos = []string{RenewProtocol}
	failed := errors.New("no cluster node renews it")
	for _, addr := range addresses {
		cert, err := renewAt(ctx, conf, addr)
		if err == nil {
			return cert, nil
		}
		failed = fmt.Errorf("%w; %s: %w", failed, addr, err)
	}
	return nil, failed
}

func renewAt(ctx context.Context, conf *tls.Config, addr string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: conf}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // all that matters was read
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var reply Reply
	if err := ReadMessage(conn, &reply); err != nil {
		return nil, err
	}
	if reply.Error != "" {
		return nil, fmt.Errorf("%w: %s", ErrRefused, reply.Error)
	}
	return reply.Certificate, nil
}
