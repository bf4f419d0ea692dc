package vm

import (
	"context"
	"errors"
	"os"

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

// HasMigrated reports whether the Source with the directory dir last saw its VM migrate to another
// host.
func HasMigrated(files durable.Files, dir string) bool {
	st, _ := loadState(files, dir, func(string) {}) // a lost state is no evidence
	return st.Seen == seenMigrated
}
