package rpc

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/weirstor/weir/target/release"
)

// greetCaller is the server's interceptor for the exchange of releases.
func greetCaller(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(release.Header, release.Greeting)) // it fails only if the call has ended

	greeting := strings.Join(metadata.ValueFromIncomingContext(ctx, release.Header), "")
	if err := release.Check("the caller", greeting); err != nil {
		return nil, ToStatus(err)
	}
	return handle(ctx, req)
}

// nodeRelease exchanges releases with one node. Its value names the node in messages.
type nodeRelease string

// intercept is the client's interceptor.
func (n nodeRelease) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	// A node that has joined counts toward the majority, so the check must come first.
	if method == Provider_Join_FullMethodName {
		if err := n.intercept(ctx, Cluster_Lead_FullMethodName, &LeadRequest{}, &LeadReply{}, cc, invoke, opts...); err != nil {
			return err
		}
	}

	var trailer metadata.MD
	ctx = metadata.AppendToOutgoingContext(ctx, release.Header, release.Greeting)
	callErr := invoke(ctx, method, req, reply, cc, append(opts[:len(opts):len(opts)], grpc.Trailer(&trailer))...)

	greeting := strings.Join(trailer.Get(release.Header), "")
	if greeting == "" && callErr != nil { // the call may have failed before greetCaller
		return callErr
	}
	if err := release.Check(string(n), greeting); err != nil {
		return err
	}
	return callErr
}
