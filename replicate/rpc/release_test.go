package rpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/target/release"
)

// otherRelease is a node of another release. It counts its calls.
type otherRelease struct {
	UnimplementedProviderServer
	UnimplementedJournalServer
	greeting              string
	hasEndSearch          atomic.Bool
	points, joins, probes atomic.Int32
}

func (n *otherRelease) Points(ctx context.Context, _ *PointsRequest) (*PointsReply, error) {
	if n.points.Add(1); n.greeting == "" {
		return &PointsReply{}, nil
	}
	return &PointsReply{}, grpc.SetTrailer(ctx, metadata.Pairs(release.Header, n.greeting))
}

func (n *otherRelease) Join(context.Context, *JoinRequest) (*JoinReply, error) {
	n.joins.Add(1)
	return &JoinReply{}, nil
}

func (n *otherRelease) EndSearch(context.Context, *JournalRequest) (*EndSearchReply, error) {
	if n.probes.Add(1); !n.hasEndSearch.Load() {
		return nil, status.Error(codes.Unimplemented, "unknown method")
	}
	return nil, ToStatus(ErrBadRequest)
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
	RegisterJournalServer(s, n)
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

func wantRefusal(t *testing.T, err error, step string) {
	t.Helper()
	if !errors.Is(err, release.ErrIncompatible) || !strings.Contains(err.Error(), step) {
		t.Errorf("%v, want a refusal with %q", err, step)
	}
}

func TestOldNodeIsRefusedUntilItIsUpgraded(t *testing.T) {
	node := new(otherRelease)
	call := node.start(t)
	for range 3 {
		wantRefusal(t, call(), "Upgrade it to 0.8.0 first")
	}
	if got := node.points.Load(); got != 1 {
		t.Errorf("the old node got %d calls, want only the first", got)
	}

	node.hasEndSearch.Store(true)
	node.probes.Store(0)
	for range 3 {
		if err := call(); err != nil {
			t.Errorf("a node of release 0.8.0 is refused: %v", err)
		}
	}
	if got := node.probes.Load(); got != 1 {
		t.Errorf("%d probes, want 1", got)
	}
}

func TestOldClusterIsNotJoined(t *testing.T) {
	node := new(otherRelease)
	_, err := node.serve(t).Join(t.Context(), &JoinRequest{})
	if wantRefusal(t, err, "Upgrade it to 0.8.0 first"); node.joins.Load() > 0 {
		t.Error("the old cluster has admitted the node")
	}
}

func TestNodeWithAGreetingIsNotProbed(t *testing.T) {
	same := &otherRelease{greeting: release.Greeting}
	if err := same.start(t)(); err != nil || same.probes.Load() > 0 {
		t.Errorf("%v after %d probes", err, same.probes.Load())
	}

	later := &otherRelease{greeting: "99.0.0; oldest=98.0.0"}
	wantRefusal(t, later.start(t)(), "older program to 98.0.0")
}

func TestNodeRefusesACallerBeforeTheCall(t *testing.T) {
	nodes, _, conf := startNodes(t, 1)
	cc, err := grpc.NewClient(nodes[0].address, grpc.WithTransportCredentials(credentials.NewTLS(conf)))
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()

	for greeting, step := range map[string]string{"0.7.0": "Upgrade it to 0.8.0", "99.0.0; oldest=98.0.0": "older program to 98.0.0"} {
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
