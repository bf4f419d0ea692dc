package raftstore

import (
	"errors"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

func (g *testGateway) vote(b *rpc.Ballot) (*rpc.VoteReply, error) {
	return rpc.NewWitnessClient(g.cl).Vote(g.ctx(), &rpc.VoteRequest{Gateway: "gw", Ballot: b})
}

func TestWitnessGrantsAGenerationToOneCopy(t *testing.T) {
	g := startCluster(t, 3).gateway()
	if reply, err := g.vote(nil); err != nil || reply.GetLatest() != nil {
		t.Fatalf("before the first vote: %v, %v", reply, err)
	}

	var wg sync.WaitGroup
	replies := make([]*rpc.VoteReply, 8)
	for i := range replies {
		wg.Go(func() {
			var err error
			if replies[i], err = g.vote(rpc.FromBallot(4, ident.NewUUID())); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	winner := replies[0].GetLatest()
	for _, r := range replies {
		if r.GetLatest().GetGeneration() != 4 || !proto.Equal(r.GetLatest(), winner) {
			t.Fatalf("the voters were told of %v and %v", winner, r.GetLatest())
		}
	}

	for _, b := range []*rpc.Ballot{winner, nil, rpc.FromBallot(3, ident.NewUUID())} {
		if r, err := g.vote(b); err != nil || r.GetChanged() || !proto.Equal(r.GetLatest(), winner) {
			t.Errorf("vote %v: %v, %v", b, r, err)
		}
	}

	for _, bad := range []*rpc.Ballot{
		{}, {Generation: 5}, {Copy: winner.GetCopy()}, rpc.FromBallot(5, ident.UUID{}), rpc.FromBallot(rpc.MaxGeneration+1, ident.NewUUID()),
	} {
		_, err := g.vote(bad)
		wantErr(t, err, rpc.ErrBadRequest)
	}
}

// A former primary that wakes up gets no session, so its successor's stays valid. Neither error
// that it gets fences its group.
func TestFormerPrimaryGetsNoSession(t *testing.T) {
	g := startCluster(t, 1).gateway()
	remote := func(b *rpc.Ballot) *replicate.Remote {
		r := replicate.NewRemote(g.cl)
		r.Ballot = func() *rpc.Ballot { return b }
		return r
	}

	open := func(r *replicate.Remote) (uint64, error) {
		s, err := r.OpenSession(g.ctx(), replicate.SessionRequest{
			Group:       g.group,
			GroupName:   "g",
			Gateway:     g.id,
			GatewayName: "gw",
		})
		return s.Term, err
	}

	former, successor := remote(rpc.FromBallot(2, ident.UUID{1})), remote(rpc.FromBallot(3, ident.UUID{2}))
	oldTerm, err1 := open(former)
	term, err2 := open(successor)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}

	_, err := open(former)
	wantErr(t, err, rpc.ErrOutvoted)
	wantErr(t, former.ConfirmFence(g.ctx(), "gw", former.CheckSession(g.ctx(), g.group, oldTerm, ident.Point{})), rpc.ErrOutvoted)
	wantErr(t, successor.CheckSession(g.ctx(), g.group, term, ident.Point{}), nil)

	// A gateway without a ballot, such as one that was restored after the loss of both machines,
	// takes the group as usual.
	_, err = open(remote(nil))
	wantErr(t, err, nil)
	wantErr(t, successor.ConfirmFence(g.ctx(), "gw", successor.CheckSession(g.ctx(), g.group, term, ident.Point{})), rpc.ErrStaleTerm)
}
