package pointdev

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
)

// A file system answers one failed read by going read-only or shutting down, and bears a slow disk. So a host waits for a bucket or a
// cluster that is away; a command is told at once.
const (
	hostWaitMax  = 10 * time.Minute
	hostWaitStep = time.Second // between two tries, and two looks whether anybody still waits
)

var _ clone.AwaitedBase = (*Device)(nil)

// AwaitAt implements clone.AwaitedBase.
func (d *Device) AwaitAt(p []byte, off int64, closing func() bool) error {
	limited, cancel := context.WithTimeout(context.Background(), hostWaitMax)
	defer cancel()
	ctx, end := context.WithCancelCause(limited)
	defer end(nil)
	go func() {
		for backoff.Sleep(ctx, hostWaitStep) == nil {
			if closing() || d.phase() == api.HealthStopping {
				end(target.ErrClosed)
			}
		}
	}()
	err := d.read(ctx, p, off)
	for errors.Is(err, rpc.ErrBucketAway) && backoff.Sleep(ctx, hostWaitStep) == nil {
		err = d.read(ctx, p, off)
	}
	if err != nil && errors.Is(context.Cause(ctx), target.ErrClosed) {
		return fmt.Errorf("%w: %s", target.ErrClosed, d.Name)
	}
	return err
}
