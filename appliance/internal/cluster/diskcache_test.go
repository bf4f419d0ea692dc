package cluster

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestDetachedDiskLeavesTheCache(t *testing.T) {
	group := ident.GroupID{UUID: ident.UUID{1}}
	detached, kept := ident.UUID{2}, ident.UUID{3}
	status := func(id ident.UUID) *rpc.DiskStatus {
		return &rpc.DiskStatus{Disk: &rpc.Disk{Id: id[:], Group: group.UUID[:]}}
	}

	c := &Client{}
	c.mu.disksOf = map[string][]*rpc.DiskStatus{}
	c.cacheNewDisks([]*rpc.DiskStatus{status(detached), status(kept)})
	shared := c.mu.disks

	c.uncacheDisk(detached)
	for _, disks := range [][]*rpc.DiskStatus{c.mu.disks, c.mu.disksOf[string(group.UUID[:])]} {
		if len(disks) != 1 || disks[0] != shared[1] {
			t.Errorf("the cache has %v", disks)
		}
	}
	if shared[0] == shared[1] || shared[1] == nil {
		t.Error("a slice that a reader holds was changed")
	}
}
