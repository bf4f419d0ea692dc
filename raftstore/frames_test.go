package raftstore

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// fastReads asks for a fast reply to every ReadBlocks, and keeps the last one.
type fastReads struct {
	*rpc.Client
	reply *rpc.ReadBlocksReply
}

func (c *fastReads) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	request.(*rpc.ReadBlocksRequest).Fast, c.reply = true, reply.(*rpc.ReadBlocksReply)
	return c.Client.Invoke(ctx, method, request, reply, opts...)
}

// A node sends most of a volume as it has stored it, apart from a hole and a frame with an
// overwritten block.
//
//weir:extra
//weir:race-soak-only
func TestFastReplyHasStoredFrames(t *testing.T) {
	c := newTestCluster(t)
	c.real = true
	if err := c.openWith("n1", c.options("n1")).WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}

	const size = 1 << 20
	g, want := c.borrowingGateway("gw", size, nil), fmt.Appendf(noise(1, size/2), "%x", noise(2, size/4))
	clear(want[100_000:120_000])
	g.write(want, 0)
	g.shows(c, want)
	want[8192]++
	g.write(want[8192:12288], 8192)
	g.shows(c, want)

	client, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{c.addrs["n1"]}, TLS: c.ca.Issue("gateway", "gw")})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	conn, volume := &fastReads{Client: client}, g.Volume()
	got, err := blocksync.NewProviderClient(conn).ReadPoint(t.Context(), &rpc.ReadPointRequest{
		Point:  rpc.FromPoint(g.Commit()),
		Volume: volume.UUID[:],
		Length: size,
	})
	if err != nil || !bytes.Equal(got.GetData(), want) || len(conn.reply.GetData()) > size/4 {
		t.Errorf("the reply has %d bytes in frames and %d others: %v", len(conn.reply.GetFrames()), len(conn.reply.GetData()), err)
	}
}
