package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrTLSRequired means that the server requires TLS and the connection does not use it.
var ErrTLSRequired = errors.New("the server requires TLS")

const repErrTLSRequired = repError | 5 // NBD_REP_ERR_TLS_REQD

// Handshake connects to a server over "tcp" or "unix" and enters the transmission phase of an
// export. The caller owns the returned connection. Nothing has been sent or read on it since the
// handshake, so it can be handed to the kernel's NBD client.
func Handshake(ctx context.Context, network, addr, export string) (net.Conn, Info, error) {
	return handshake(ctx, network, addr, export, optGo)
}

// Query returns the properties of an export without entering its transmission phase (NBD_OPT_INFO).
func Query(ctx context.Context, network, addr, export string) (Info, error) {
	conn, info, err := handshake(ctx, network, addr, export, optInfo)
	if err != nil {
		return Info{}, err
	}
	_ = sendOption(conn, optAbort, nil) // the answer is complete, even if the server has gone
	return info, conn.Close()
}

func handshake(ctx context.Context, network, addr, export string, option uint32) (net.Conn, Info, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, network, addr)
	if err != nil {
		return nil, Info{}, err
	}

	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	info, err := enter(conn, export, option)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, Info{}, errors.Join(fmt.Errorf("export %s at %s: %w", export, addr, err), conn.Close())
	}
	return conn, info, nil
}

func enter(conn net.Conn, export string, option uint32) (Info, error) {
	if err := greet(conn); err != nil {
		return Info{}, err
	}
	info, err := requestExport(conn, option, export)
	var refused *OptionError
	if errors.As(err, &refused) && refused.Type == repErrTLSRequired {
		err = fmt.Errorf("%w: %w", ErrTLSRequired, err)
	}
	return info, err
}
