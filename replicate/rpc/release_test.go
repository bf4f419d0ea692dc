package rpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/weirstor/weir/target/release"
)

// otherRelease is a node of another release. It counts the nodes that join it.
type otherRelease struct {
	UnimplementedProviderServer
	UnimplementedClusterServer
	greeting string
	joins    atomic.Int32
}

func (n *otherRelease) Points(ctx context.Context, _ *PointsRequest) (*PointsReply, error) {
	if n.greeting == "" {
		return &PointsReply{}, nil
	}
	return &PointsReply{}, grpc.SetTrailer(ctx, metadata.Pairs(release.Header, n.greeting))
}

func (n *otherRelease) Join(context.Context, *JoinRequest) (*JoinReply, error) {
	n.joins.Add(1)
	return &JoinReply{}, nil
}

func (n *otherRelease) Lead(context.Context, *LeadRequest) (*LeadReply, error) {
	return &LeadReply{}, nil
}

// serve starts the node, and returns its client.
func (n *otherRelease) serve(t *testing.T) ProviderClient {
	serverTLS, clientTLS := testTLS(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := grpc.NewServer(grpc.ForceServerCodecV2(Codec()), grpc.Creds(credentials.NewTLS(serverTLS)))
	RegisterProviderServer(s, n)
	RegisterClusterServer(s, n)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)

	return NewProviderClient(dialNodes(t, clientTLS, nil, l.Addr().String()))
}

// start serves the node, and returns a function that calls it.
func (n *otherRelease) start(t *testing.T) (call func() error) {
	calls := n.serve(t)
	return func() error {
		_, err := calls.Points(t.Context(), &PointsRequest{})
		return err
	}
}

const upgradeFirst = "Upgrade it to " + release.OldestPeer + " first"

func wantRefusal(t *testing.T, err error, step string) {
	t.Helper()
	if !errors.Is(err, release.ErrIncompatible) || !strings.Contains(err.Error(), step) {
		t.Errorf("%v, want a refusal with %q", err, step)
	}
}

func TestCallerChecksTheNodesRelease(t *testing.T) {
	if err := (&otherRelease{greeting: release.Greeting}).start(t)(); err != nil {
		t.Error(err)
	}
	wantRefusal(t, new(otherRelease).start(t)(), upgradeFirst)
	wantRefusal(t, (&otherRelease{greeting: "99.0.0; oldest=98.0.0"}).start(t)(), "older program to 98.0.0")
}

func TestOldClusterIsNotJoined(t *testing.T) {
	node := new(otherRelease)
	_, err := node.serve(t).Join(t.Context(), &JoinRequest{})
	if wantRefusal(t, err, upgradeFirst); node.joins.Load() > 0 {
		t.Error("the old cluster has admitted the node")
	}
}

func TestNodeRefusesACallerBeforeTheCall(t *testing.T) {
	nodes, _, conf := startNodes(t, 1)
	cc, err := grpc.NewClient(nodes[0].address, grpc.WithTransportCredentials(credentials.NewTLS(conf)))
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()

	for greeting, step := range map[string]string{"": upgradeFirst, "99.0.0; oldest=98.0.0": "older program to 98.0.0"} {
		var trailer metadata.MD
		ctx := metadata.AppendToOutgoingContext(t.Context(), release.Header, greeting)
		_, err := NewProviderClient(cc).Points(ctx, &PointsRequest{}, grpc.Trailer(&trailer))
		wantRefusal(t, FromStatus(err), step)
		if got := trailer.Get(release.Header); len(got) != 1 || got[0] != release.Greeting {
			t.Errorf("the node's greeting is %q", got)
		}
	}

	if nodes[0].calls.Load() > 0 {
		t.Error("a refused call was executed")
	}
}
