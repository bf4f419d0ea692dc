package rpc

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// refusingNode has no quorum for packs, and leads only after it has been asked for the leader twice.
type refusingNode struct {
	BulkServer
	UnimplementedProviderServer
	UnimplementedClusterServer
	asked atomic.Int32
}

func (*refusingNode) PutPack(context.Context, *PutPackRequest) (*PutPackReply, error) {
	return nil, ToStatus(ErrNoQuorum)
}

func (n *refusingNode) Lead(context.Context, *LeadRequest) (*LeadReply, error) {
	return &LeadReply{Leading: n.asked.Add(1) > 2}, nil
}

func (n *refusingNode) Commit(context.Context, *CommitRequest) (*CommitReply, error) {
	if n.asked.Load() <= 2 {
		return nil, ToStatus(&NotLeader{})
	}
	return &CommitReply{}, nil
}

func TestRefusedDataIsNotRepeatedUntilItCanSucceed(t *testing.T) {
	serverTLS, conf := testTLS(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	node := new(refusingNode)
	server := grpc.NewServer(append(ServerOptions(), grpc.Creds(credentials.NewTLS(serverTLS)))...)
	RegisterBulkServer(server, node)
	RegisterProviderServer(server, node)
	RegisterClusterServer(server, node)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)

	const size = 200 << 10
	var traffic Traffic
	var lost atomic.Int64
	client, ctx := dialNodes(t, conf, &traffic, l.Addr().String()), ForUpload(t.Context(), &lost)
	expect := func(what string, sentPacks, lostPacks int64) {
		t.Helper()
		sent := int64(traffic.Sent.Swap(0))
		if lost := lost.Swap(0); (sent+size/2)/size != sentPacks || (lost+size/2)/size != lostPacks {
			t.Errorf("%s of %d bytes: %d bytes were sent, and %d count as lost", what, size, sent, lost)
		}
	}

	if _, err := PutPack(ctx, client, &PutPackRequest{Data: make([]byte, size)}); !errors.Is(err, ErrNoQuorum) {
		t.Errorf("a pack without a quorum: %v", err)
	}
	expect("a pack", 1, 1)

	if _, err := NewProviderClient(client).Commit(ctx, &CommitRequest{Packs: [][]byte{make([]byte, size)}}); err != nil {
		t.Errorf("a commit during an election: %v", err)
	}
	expect("a commit", 2, 1)
}
