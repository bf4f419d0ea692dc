package planservice

import (
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// partReader returns planrun.Prepared.Read for a point. It waits through an election, because an
// error costs the machine its TPM.
func (w *worker) partReader(point *rpc.PointInfo) func(context.Context, string) ([]byte, error) {
	return func(ctx context.Context, volume string) ([]byte, error) {
		for giveUp := time.Now().Add(cluster.LongTimeout); ; {
			content, err := w.machines.ReadPart(point, volume)
			final := err == nil || errors.Is(err, rpc.ErrDamaged) || errors.Is(err, api.ErrInvalid)
			if final || time.Now().After(giveUp) || backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
				return content, err
			}
		}
	}
}
