package replicate

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// timed makes one call of the provider and tells m how long it took and what the provider says of that.
func timed(ctx context.Context, m *stages.Meter, call func(context.Context) error) error {
	var account rpc.Account
	began := time.Now()
	err := call(rpc.WithAccount(ctx, &account))
	spent := account.Sum()
	m.Answered(stages.Spent{Wall: time.Since(began), Disk: spent.Disk, Quorum: spent.Quorum})
	return err
}

// hostBytes is what hosts wrote in an epoch.
func hostBytes(e *intercept.Epoch) int64 {
	var n int64
	for _, v := range e.Volumes() {
		n += v.HostBytes
	}
	return n
}
