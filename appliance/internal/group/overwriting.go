package group

import (
	"context"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
)

// compareProgress is the content of the cluster's points; it notes how far an overwrite has compared with them. Safe for
// concurrent use.
type compareProgress struct {
	replicate.Content
	mu sync.Mutex
	at map[ident.VolumeID]int64 // end of what was compared last, bytes
}

// Leaves implements replicate.Content.
func (c *compareProgress) Leaves(ctx context.Context, p ident.Point, v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error) {
	out, err := c.Content.Leaves(ctx, p, v, first, count)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.at[v] = (int64(first) + int64(count)) * leaf.BlockSize
	}
	return out, err
}

// DataFrom implements replicate.SparseContent.
func (c *compareProgress) DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64 {
	if sparse, ok := c.Content.(replicate.SparseContent); ok {
		off = sparse.DataFrom(ctx, p, v, off, end)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at[v] = off
	return off
}

// position returns the offset up to which a volume has been compared.
func (c *compareProgress) position(v ident.VolumeID) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at[v]
}

// overwriting says how far an overwrite is; nil when there is none.
func (s *groupStatus) overwriting() *api.Progress {
	if s.group.comparing == nil || s.group.Record.Get().Act != ActOverwrite {
		return nil
	}
	out := api.Progress{What: "comparing with the cluster's newest point", Unit: "bytes"}

	for _, v := range s.group.Path.Volumes() {
		out.Total += v.Size()
		out.Done += min(s.group.comparing.position(v.ID()), v.Size())
	}
	if out.Done == out.Total {
		return &api.Progress{What: "sending what differs"}
	}
	return &out
}
