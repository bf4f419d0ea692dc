package witness

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/rpc"
)

// fixedWitness answers the votes of gateway gw with one ballot.
type fixedWitness struct {
	rpc.UnimplementedWitnessServer
	latest vote.Ballot
}

func (w fixedWitness) Vote(_ context.Context, r *rpc.VoteRequest) (*rpc.VoteReply, error) {
	if r.GetGateway() != "gw" {
		return &rpc.VoteReply{}, nil
	}
	return &rpc.VoteReply{Latest: rpc.FromBallot(w.latest.Generation, w.latest.Copy)}, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve starts a node with the given witness, which may be nil, and issues a gateway's certificate
// into certsDir.
func serve(t *testing.T, w rpc.WitnessServer, certsDir string) (addr string) {
	t.Helper()
	dir := t.TempDir()
	ca, err := certs.NewAuthority(filepath.Join(dir, "ca"), time.Now())
	must(t, err)
	_, err = ca.Issue(filepath.Join(dir, "p1"), certs.Node, "p1", time.Now())
	must(t, err)
	_, err = ca.Issue(certsDir, certs.Gateway, "gw", time.Now())
	must(t, err)
	node, err := certs.Open(filepath.Join(dir, "p1"))
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)

	s := grpc.NewServer(append(rpc.ServerOptions(), grpc.Creds(credentials.NewTLS(node.TLS())))...)
	if w != nil {
		rpc.RegisterWitnessServer(s, w)
	}

	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

// A secondary starts with an empty directory. It can vote once the mirror has brought the
// certificate and the nodes' addresses.
func TestVotesWithMirroredFiles(t *testing.T) {
	data := t.TempDir()
	c, err := Open(nil, data, filepath.Join(data, "certs"))
	must(t, err)
	defer func() { must(t, c.Close()) }()

	if _, err := c.Latest(t.Context()); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("without a certificate: %v", err)
	}

	held := vote.Ballot{Generation: 5, Copy: vote.Copy{1}}
	must(t, certs.SaveMembers(durable.Files{}, data, []string{serve(t, fixedWitness{latest: held}, filepath.Join(data, "certs"))}))
	if latest, err := c.Vote(t.Context(), vote.Ballot{Generation: 5, Copy: vote.Copy{2}}); err != nil || latest != held {
		t.Errorf("%v, %v; want %v", latest, err, held)
	}
}
