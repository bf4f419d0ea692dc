package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
)

// MissingDisks returns the disks of a VM that is shut off for which a file or a pool volume does
// not exist.
func MissingDisks(ctx context.Context, c Config) (names []string, _ error) {
	inv, err := (&Source{config: c}).inspectHypervisor(ctx)
	if err != nil || inv.Running {
		return nil, err
	}
	for _, d := range inv.Disks {
		if errors.Is(inspectImage(ctx, &d), os.ErrNotExist) || d.Element.Attr("type") == "volume" && d.Image == "" {
			names = append(names, d.Name)
		}
	}
	return names, ctx.Err()
}

// RunningSize returns the size in bytes of a disk of a running VM, as QEMU has it.
func RunningSize(ctx context.Context, c Config, name string) (int64, error) {
	inv, err := (&Source{config: c}).inspectHypervisor(ctx)
	if err != nil {
		return 0, err
	}

	i := slices.IndexFunc(inv.Disks, func(d disk) bool { return d.Name == name })
	if i < 0 || !inv.Running {
		return 0, fmt.Errorf("QEMU does not have disk %s open", name)
	}
	return inv.Disks[i].Size, nil
}

// HasMigrated reports whether the Source with the directory dir last saw its VM migrate to another
// host.
func HasMigrated(files durable.Files, dir string) bool {
	st, _ := loadState(files, dir, func(string) {}) // a lost state is no evidence
	return st.Seen == seenMigrated
}
