package rpc

import (
	"context"
	"strings"
	"sync/atomic"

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
	return handle(release.WithGreeting(ctx, greeting), req)
}

// nodeRelease exchanges releases with the node at the other end of one connection.
type nodeRelease struct {
	node string // names the node in messages

	// For a node that sends no greeting, these record the result of probe.
	accepted, refused atomic.Bool
}

// intercept is the client's interceptor.
func (n *nodeRelease) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	// A node that has joined counts toward the majority, so the check must come first.
	if method == Provider_Join_FullMethodName {
		if err := n.intercept(ctx, Cluster_Lead_FullMethodName, &LeadRequest{}, &LeadReply{}, cc, invoke, opts...); err != nil {
			return err
		}
	}

	// A refused node gets no further call until it has been upgraded.
	if n.refused.Load() {
		if err := n.probe(ctx, cc, invoke); err != nil {
			return err
		}
	}

	var trailer metadata.MD
	ctx = metadata.AppendToOutgoingContext(ctx, release.Header, release.Greeting)
	callErr := invoke(ctx, method, req, reply, cc, append(opts[:len(opts):len(opts)], grpc.Trailer(&trailer))...)

	greeting := strings.Join(trailer.Get(release.Header), "")
	if err := release.Check(n.node, greeting); err != nil {
		return err
	}

	if greeting == "" && !n.accepted.Load() && answered(ctx, callErr) {
		if err := n.probe(ctx, cc, invoke); err != nil {
			return err
		}
	}
	return callErr
}

// probe refuses a node that lacks a call which release 0.8.0 has added. The empty request changes
// nothing.
func (n *nodeRelease) probe(ctx context.Context, cc *grpc.ClientConn, invoke grpc.UnaryInvoker) error {
	err := invoke(ctx, Journal_EndSearch_FullMethodName, &JournalRequest{}, &EndSearchReply{}, cc,
		grpc.ForceCodecV2(Codec()))
	tooOld := unimplemented(err)
	if answered(ctx, err) {
		n.accepted.Store(!tooOld)
		n.refused.Store(tooOld)
	}

	if tooOld {
		return release.TooOld(n.node)
	}
	return nil
}

// answered reports whether the result of a call has come from the node.
func answered(ctx context.Context, err error) bool {
	return ctx.Err() == nil && !IsUnreachable(FromStatus(err))
}
