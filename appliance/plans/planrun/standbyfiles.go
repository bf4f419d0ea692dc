package planrun

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

// StandbyFile is a standby disk in a file of this node, with the hypervisor that a failover would
// give it to.
type StandbyFile struct {
	Hypervisor string
	Path       string
	BlockSize  int
}

// CheckFiles has QEMU open files like the given ones, and leaves those themselves alone. A drill
// runs on clones, so without this check QEMU would first use the standby directory in a disaster.
func (e *Engine) CheckFiles(ctx context.Context, files []StandbyFile) api.Readiness {
	type place struct{ hypervisor, dir string }
	var places []place
	kinds := map[place][]hypervisor.FileKind{}
	for _, f := range files {
		info, err := os.Stat(f.Path)
		if err != nil {
			continue // the state of the standby disk reports that
		}
		p := place{f.Hypervisor, filepath.Dir(f.Path)}
		if kinds[p] == nil {
			places = append(places, p)
		}
		if kind := hypervisor.KindOf(info, f.BlockSize); !slices.Contains(kinds[p], kind) {
			kinds[p] = append(kinds[p], kind)
		}
	}

	c := e.newCheck(api.RecoveryPlan{})
	defer c.hosts.close()

	for _, p := range places {
		h, offer, err := c.connect(ctx, p.hypervisor)
		if err == nil {
			err = h.TryFiles(ctx, offer, p.dir, kinds[p])
		}
		if errors.Is(err, hypervisor.ErrNotTried) {
			c.Warnings = append(c.Warnings, fmt.Sprintf("It is not known whether QEMU can open the standby disks in %s, because %v.", p.dir, err))
		} else if err != nil {
			cause := printable(err.Error(), maxErrorText)
			c.AddProblem(fmt.Sprintf("Hypervisor %s cannot start a machine on files like the standby disks in %s: %s", p.hypervisor, p.dir, cause),
				"QEMU must be able to reach that directory, and its file system must support direct I/O.")
		}
	}

	return c.Readiness
}
