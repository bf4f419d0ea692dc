package rpc

import (
	"context"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// A gateway's limit does not apply to a node on the same computer. The node's address cannot show
// that, because a relay such as an SSH tunnel also listens on this computer. So the node names the
// socket from which each call has come. Through a relay, that is not the caller's own socket.

// callerKey is the key of the trailer with the caller's IP:PORT.
const callerKey = "weir-caller"

// NameCaller is the server's interceptor that lets a caller recognize a node on its own computer.
func NameCaller(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if caller, ok := peer.FromContext(ctx); ok {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(callerKey, caller.Addr.String())) // it fails only if the call has ended
	}
	return handle(ctx, req)
}

// sameComputer reports whether a call's connection has ended at a node on this computer.
func sameComputer(node *peer.Peer, trailer metadata.MD) bool {
	return endsHere(node.LocalAddr, node.Addr) && slices.Contains(trailer.Get(callerKey), node.LocalAddr.String())
}

// endsHere reports whether the other end of a connection, a node or a relay, is on this computer.
func endsHere(local, remote net.Addr) bool {
	own, _ := local.(*net.TCPAddr)
	other, _ := remote.(*net.TCPAddr)
	if own == nil || other == nil {
		return false
	}
	return other.IP.IsLoopback() || other.IP.Equal(own.IP)
}

// unlessLocal is a shared Limit on the way to one node.
type unlessLocal struct {
	*Limit
	node *prober
}

func (u unlessLocal) limited() bool { return !u.node.local.Load() && u.Limit.limited() }
