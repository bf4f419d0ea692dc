package daemon

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// localStoreReserve is enough for the Raft log, the index and compaction.
const localStoreReserve = 128 << 20

// PackReserve returns the free space at which the process's node refuses new packs. That is the file system's reserve, unless the
// process also has the volumes: their discards free space only once they are replicated, so that store must outlast the hosts' writes.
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
