package raftstore

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Queries answers queries about the files in recovery points.
type Queries interface {
	// ReadAnswer is as in rpc.QueriesServer. The node has checked that the caller may read the points
	// of the request. caller is its role and name.
	ReadAnswer(ctx context.Context, caller string, r *rpc.AnswerRequest) (*rpc.AnswerReply, error)
}

// queryService implements rpc.QueriesServer.
type queryService struct {
	rpc.UnsafeQueriesServer
	queries Queries
}

func (s queryService) ReadAnswer(ctx context.Context, r *rpc.AnswerRequest) (*rpc.AnswerReply, error) {
	if s.queries == nil {
		return nil, fmt.Errorf("%w: this node reads no files", rpc.ErrBadRequest)
	}
	return s.queries.ReadAnswer(ctx, port.Caller(ctx).Key.Subject.String(), r)
}
