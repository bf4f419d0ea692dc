package points

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/rpc"
)

// promptRetention is a provider whose retention deletes a point as soon as it has no name.
type promptRetention struct{ rpc.ProviderClient }

func (promptRetention) NamePoint(context.Context, *rpc.NamePointRequest, ...grpc.CallOption) (*rpc.NamePointReply, error) {
	return &rpc.NamePointReply{}, nil
}

func (promptRetention) DeletePoints(context.Context, *rpc.DeletePointsRequest, ...grpc.CallOption) (*rpc.DeletePointsReply, error) {
	return nil, rpc.ErrUnknown
}

func TestRetentionFinishesADeletion(t *testing.T) {
	if err := dropPoint(t.Context(), promptRetention{}, &rpc.PointInfo{Name: "monday"}, byRequest, false); err != nil {
		t.Errorf("the snapshot is gone, but its deletion has failed: %v", err)
	}
	if err := dropPoint(t.Context(), promptRetention{}, &rpc.PointInfo{}, byRequest, false); !errors.Is(err, rpc.ErrUnknown) {
		t.Errorf("a point that was already gone: %v", err)
	}
}
