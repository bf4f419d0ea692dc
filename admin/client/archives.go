package client

import (
	"context"
	"fmt"
	"io"

	"github.com/weirstor/weir/admin/calls"
)

// Backup copies a backup of the configuration to w, private keys among it.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	return c.copyArchive(ctx, calls.TakeBackup, w, func(r io.Reader) io.Reader { return r })
}

// SupportBundle copies a support bundle to w; watch sees it come.
func (c *Client) SupportBundle(ctx context.Context, w io.Writer, watch func(io.Reader) io.Reader) error {
	return c.copyArchive(ctx, calls.GetSupportBundle, w, watch)
}

func (c *Client) copyArchive(ctx context.Context, call calls.Call[calls.None, calls.Bytes], w io.Writer, watch func(io.Reader) io.Reader) error {
	r, _, err := Open(ctx, c, call, calls.None{})
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := io.Copy(w, watch(r)); err != nil {
		return fmt.Errorf("copying the archive: %w", err)
	}
	return nil
}
