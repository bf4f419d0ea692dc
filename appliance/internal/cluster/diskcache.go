package cluster

import (
	"bytes"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// cacheNewDisks adds disks to the cache that the latest poll did not return. Without this, a group
// would still lack its standby disk in the status just after the disk was added.
func (c *Client) cacheNewDisks(disks []*rpc.DiskStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.mu.disksOf == nil {
		return
	}

	for _, d := range disks {
		group := string(d.GetDisk().GetGroup())
		same := func(x *rpc.DiskStatus) bool { return string(x.GetDisk().GetId()) == string(d.GetDisk().GetId()) }
		if known := c.mu.disksOf[group]; !slices.ContainsFunc(known, same) {
			// Readers share the slices, so they must be copied.
			c.mu.disks, c.mu.disksOf[group] = append(slices.Clip(c.mu.disks), d), append(slices.Clip(known), d)
		}
	}
}

// uncacheDisk removes a detached disk from the cache. Without this, the status would call a group
// ready for a failover until the next poll.
func (c *Client) uncacheDisk(id ident.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// Readers share the slices, so they must be copied.
	without := func(disks []*rpc.DiskStatus) []*rpc.DiskStatus {
		isDetached := func(d *rpc.DiskStatus) bool { return bytes.Equal(d.GetDisk().GetId(), id[:]) }
		return slices.DeleteFunc(slices.Clone(disks), isDetached)
	}

	c.mu.detachedAt = time.Now()
	c.mu.disks = without(c.mu.disks)
	for group, disks := range c.mu.disksOf {
		if left := without(disks); len(left) > 0 {
			c.mu.disksOf[group] = left
		} else {
			delete(c.mu.disksOf, group)
		}
	}
}

// GatewayHasDisks reports whether any group of this gateway had a standby disk at the latest poll.
func (c *Client) GatewayHasDisks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for group := range c.mu.disksOf {
		if c.mu.groups[group].GetGatewayName() == c.proc.CertName {
			return true
		}
	}
	return false
}
