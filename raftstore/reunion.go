package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	reunionInterval = time.Second
	hereTimeout     = 3 * time.Second
	// lostAfter is how long a node finds no leader before its log says what can be done.
	lostAfter = 30 * time.Second
)

// Here implements peer.PeerServer.
func (s *server) Here(ctx context.Context, r *peer.HereRequest) (*peer.HereReply, error) {
	id := raft.ServerID(r.GetId())
	for _, t := range []string{r.GetId(), r.GetAddress()} {
		if err := checkText("field of a node", t); err != nil {
			return nil, err
		}
	}
	if who := caller(ctx); who.name != memberName(raft.Server{ID: id}) {
		return nil, fmt.Errorf("%w: node %s says where %q is", rpc.ErrBadRequest, who.name, id)
	}
	s.where.record(id, raft.ServerAddress(r.GetAddress()))
	end := s.logEnd()
	return &peer.HereReply{Id: s.ID(), Address: s.address, Addresses: s.addresses(), LastTerm: end.term, LastIndex: end.index}, nil
}

// reunite tells the other nodes where this one is, and asks where they are, whenever it has no leader or the
// configuration has it elsewhere. It runs as long as the node.
func (n *Node) reunite() {
	defer n.wg.Done()
	lost, said := time.Now(), false
	for {
		n.checkMembership()
		switch {
		case n.settled(), n.Removed():
			lost, said = time.Now(), false
		default:
			n.tellWhere()
			if !said && time.Since(lost) > lostAfter {
				said = true
				n.log.Warn("this node finds no leader: if the others have moved, start it with --join HOST:PORT of one that runs", "asked", n.elsewhere())
				if n.doubt.is() {
					n.log.Warn("it does not vote either: if a node that does not answer is gone for good, and this folder is the newest state of "+
						"this node, stop it, remove the file and start it again", "file", n.path(placeFile), "err", errDoubt)
				}
			}
		}
		if !sleep(n.ctx, reunionInterval) {
			return
		}
	}
}

// settled reports whether the cluster works and has this node where it is; also of one that is no member.
func (n *Node) settled() bool {
	m, ok := n.where.member(raft.ServerID(n.ID()))
	return !ok || m.Address == raft.ServerAddress(n.address) && n.LeaderAddress() != ""
}

// elsewhere lists where other nodes may answer.
func (n *Node) elsewhere() []string {
	l := slices.Concat(n.opt.Join, n.where.heard())
	for _, m := range n.members() {
		l = append(l, string(m.Address))
	}
	slices.Sort(l)
	return slices.DeleteFunc(slices.Compact(l), func(a string) bool { return a == n.address })
}

// tellWhere asks all places where other nodes may be.
func (n *Node) tellWhere() {
	ctx, cancel := context.WithTimeout(n.ctx, hereTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range n.elsewhere() {
		wg.Go(func() {
			if err := n.tell(ctx, addr); err != nil {
				n.log.Debug("nobody of this cluster answers", "at", addr, "err", err)
			}
		})
	}
	wg.Wait()
}

func (n *Node) tell(ctx context.Context, addr string) error {
	cc, err := rpc.DialNode(addr, n.opt.TLS, nil)
	if err != nil {
		return err
	}
	defer func() { _ = cc.Close() }() // nothing is left to do on it
	r, err := peer.NewPeerClient(cc).Here(ctx, &peer.HereRequest{Id: n.ID(), Address: n.address})
	if err != nil {
		return err
	}
	n.where.record(raft.ServerID(r.GetId()), raft.ServerAddress(r.GetAddress()))
	n.where.hint(r.GetAddresses())
	n.doubt.heard(raft.ServerID(r.GetId()), logEnd{r.GetLastTerm(), r.GetLastIndex()})
	return nil
}
