package pointdev

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// waitingProvider answers no read, like a cluster that does not store the point.
type waitingProvider struct {
	rpc.ProviderClient
	asked func()
}

func (p waitingProvider) ReadPoint(ctx context.Context, _ *rpc.ReadPointRequest, _ ...grpc.CallOption) (*rpc.ReadPointReply, error) {
	p.asked()
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestReadEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d := New(waitingProvider{asked: cancel}, "v@1", nil, ident.VolumeID{}, 4096, 512)
	d.EndReadsWith(ctx)

	if err := d.ReadAt(make([]byte, 4096), 0); !errors.Is(err, context.Canceled) {
		t.Errorf("the read ended with %v", err)
	}
}
