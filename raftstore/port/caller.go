package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
	grpcpeer "google.golang.org/grpc/peer"

	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

type callerKey struct{}

// Caller returns the identity of the RPC caller, as stored in ctx by Identify.
func Caller(ctx context.Context) Identity {
	id, _ := ctx.Value(callerKey{}).(Identity)
	return id
}

// Identify adds the caller's identity to the context of a gRPC call, for use by Caller.
func Identify(ctx context.Context) (context.Context, error) {
	id, err := callerOf(ctx)
	return context.WithValue(ctx, callerKey{}, id), err
}

func callerOf(ctx context.Context) (Identity, error) {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return Identity{}, errors.New("call without a peer")
	}
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return Identity{}, errors.New("call without TLS")
	}
	return peerIdentity(tls.ConnectionState(info.State))
}

// RequireNode returns an error if the caller is not a cluster node.
func RequireNode(ctx context.Context) error {
	if id := Caller(ctx); id.Role != rights.Node {
		return fmt.Errorf("%w: this call is for nodes, the caller is %s %s", rpc.ErrBadRequest, id.Role, id.Name)
	}
	return nil
}

// Credentials are gRPC transport credentials for connections whose TLS handshake the Port has
// already completed.
type Credentials struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (Credentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t, ok := conn.(*Conn)
	if !ok {
		return nil, nil, fmt.Errorf("connection of type %T did not come through the port", conn)
	}
	return rpc.WithHeartbeat(conn), credentials.TLSInfo{
		State:          t.ConnectionState(),
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}, nil
}

// Clone implements credentials.TransportCredentials.
func (s Credentials) Clone() credentials.TransportCredentials {
	return Credentials{s.TransportCredentials.Clone()}
}
