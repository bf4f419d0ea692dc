package client

import (
	"context"
	"net"
	"net/http"
)

// OnSocket returns a client for the maintenance service of an appliance, which answers calls below
// /system on a Unix socket.
func OnSocket(path string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	c := &Client{
		base:  "http://weir-system",
		token: &token{},
		http:  &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}},
	}
	c.releaseKnown.Store(true) // the service is a part of the same image
	return c
}
