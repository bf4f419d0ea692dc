package client

import (
	"context"
	"errors"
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

// checkRelease refuses a daemon that does not work with this program. A daemon that sends no
// greeting is asked for its version once.
func (c *Client) checkRelease(ctx context.Context, resp *http.Response) error {
	greeting := resp.Header.Get(release.Header)
	if greeting == "" && !c.releaseKnown.Load() {
		status, err := answer[struct{ Version string }](c.authorized(ctx, http.MethodGet, calls.Root+"/status", calls.Request{}))
		if err != nil && !errors.Is(err, api.ErrForbidden) { // an agent's token may never read the status
			return nil // the call reports its own failure, and the next one asks again
		}
		greeting = status.Version
	}

	if err := release.Check("the daemon at "+c.base, greeting); err != nil {
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	c.releaseKnown.Store(true)
	return nil
}
