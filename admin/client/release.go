package client

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/target/release"
)

// greet learns the daemon's release before the first change, because an old daemon could ignore a
// part of the request. Any response has the greeting.
func (c *Client) greet(ctx context.Context) error {
	if c.releaseKnown.Load() {
		return nil
	}

	resp, err := c.request(ctx, http.MethodGet, "/healthz", calls.Request{})
	if err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, answerBytesMax)) // so that the connection is used again
	return resp.Body.Close()
}

// checkRelease refuses a daemon that does not work with this program.
func (c *Client) checkRelease(resp *http.Response) error {
	// A failure without a greeting may come from a proxy.
	greeting := resp.Header.Get(release.Header)
	failed := resp.StatusCode >= http.StatusMultipleChoices
	if greeting == "" && (failed || c.releaseKnown.Load()) {
		return nil
	}

	if err := release.Check("the daemon at "+c.base, greeting); err != nil {
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	c.releaseKnown.Store(true)
	return nil
}
