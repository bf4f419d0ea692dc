package origin

import (
	"context"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// Read reads all inodes of a volume. The tests compare the readers that read less with it.
func Read(ctx context.Context, r fs.View, size int64) (*Tree, error) {
	return read(ctx, r, size, func(t *Tree, found layout.Found, s *system) error {
		return t.addInodes(ctx, found, s, found.Inodes, everyInode)
	})
}
