package interceptor

import (
	"context"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/stall"
)

const (
	callTimeout = 60 * time.Second // for callers that set no deadline
	waitTimeout = 10 * time.Minute // the same for WaitPoint, which callers repeat
)

// withDefaultDeadline limits a call whose caller has not. A call that reads a whole disk ends only
// with its caller's connection, and one that stores a pack lasts while packs move to the replicas.
func withDefaultDeadline(ctx context.Context, method string) (context.Context, context.CancelFunc) {
	switch _, limited := ctx.Deadline(); {
	case limited, method == rpc.Provider_VerifyDisk_FullMethodName, method == rpc.Points_RepairDisk_FullMethodName:
		return context.WithCancel(ctx)
	case method == rpc.Provider_WaitPoint_FullMethodName:
		return context.WithTimeout(ctx, waitTimeout)
	case method == rpc.PutPackMethod, method == rpc.Lending_PutBorrowed_FullMethodName:
		ctx, timer := stall.WithLimit(ctx, callTimeout)
		return ctx, timer.Stop
	}
	return context.WithTimeout(ctx, callTimeout)
}
