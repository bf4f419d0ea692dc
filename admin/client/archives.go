package client

import (
	"context"
	"fmt"
	"io"

	"github.com/weirstor/weir/admin/calls"
)

// Backup writes a backup of the configuration to w. It includes private keys.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	return c.copyArchive(ctx, calls.TakeBackup, w, func(r io.Reader) io.Reader { return r })
}

// SupportBundle writes a support bundle to w. watch wraps the download, for example to show
// progress.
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
