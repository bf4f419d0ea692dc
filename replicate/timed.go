package replicate

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// timed makes one call to the provider, and records in m its duration and the provider's breakdown
// of that time.
func timed(ctx context.Context, m *stages.Meter, call func(context.Context) error) error {
	var account rpc.Account
	began := time.Now()
	err := call(rpc.WithAccount(ctx, &account))
	spent := account.Sum()
	m.RecordReply(stages.CallTimes{Wall: time.Since(began), Disk: spent.Disk, Quorum: spent.Quorum})
	return err
}

// hostBytes returns the number of bytes that hosts wrote in an epoch.
func hostBytes(e *intercept.Epoch) int64 {
	var n int64
	for _, v := range e.Volumes() {
		n += v.HostBytes
	}
	return n
}
