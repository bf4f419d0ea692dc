package harness

import (
	"context"
	"errors"
	"os"
	"strings"
)

// OpenLoop attaches a file to a free loop device, and opens that. The device is detached at its
// last close, even if this process is killed.
func OpenLoop(ctx context.Context, file string) (*os.File, error) {
	out, err := Run(ctx, "losetup", "--find", "--show", file)
	if err != nil {
		return nil, err
	}
	path := strings.TrimSpace(out)
	device, err := os.Open(path)
	_, detachErr := Run(ctx, "losetup", "--detach", path)
	return device, errors.Join(err, detachErr)
}
