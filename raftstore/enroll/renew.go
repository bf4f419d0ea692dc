package enroll

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/replicate/dial"
)

// RenewProtocol is the ALPN name of the protocol for renewing a certificate. The TLS handshake is
// the whole request: the machine presents its certificate, which may have expired. The node
// responds with one Reply.
const RenewProtocol = "weir-renew/1"

// renewTimeout bounds the attempt at one address.
const renewTimeout = 5 * time.Second

// Renew asks the nodes at addresses, one after another, to renew the certificate in conf, and
// returns the new certificate in DER form. If all fail, the error includes each node's error, and
// wraps ErrRefused if any node rejected the request.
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

	conn, err := dial.TLS(ctx, addr, conf)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the reply has been read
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
