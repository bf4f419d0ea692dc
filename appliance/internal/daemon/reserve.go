package daemon

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// localStoreReserve is enough for the Raft log, the index and compaction.
const localStoreReserve = 128 << 20

// PackReserve returns the free space at which the process's node refuses new packs. That is the
// file system's reserve, unless the process also has the volumes: their discards free space only
// once they are replicated, so that store must outlast the hosts' writes.
func (p *Process) PackReserve() int64 {
	space := reserve.Measure(p.Config.Data)
	switch {
	case space.Size == 0:
		return localStoreReserve
	case p.Role == api.RoleAll:
		return min(localStoreReserve, space.Size/8)
	}
	return space.Reserve()
}

// groupStartBytes covers the first files of a group's write log.
const groupStartBytes = 8 << 20

// SpaceForGroups returns how many further groups the gateway's disk has space for.
func (p *Process) SpaceForGroups() int {
	space := reserve.Measure(p.Config.Data)
	if space.Size == 0 { // unknown
		return config.GroupsMax
	}
	return int(space.Free / groupStartBytes)
}

// CheckSpaceForGroup returns an error if the gateway could not open another group. It must pass
// before a group is created, or taken from its gateway.
func (p *Process) CheckSpaceForGroup() error {
	if p.SpaceForGroups() > 0 {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the disk of gateway %s is full, so it cannot take another group", api.ErrConflict, p.DisplayName()),
		"free at least %d MiB on the file system of %s", groupStartBytes>>20, p.Config.Data)
}
