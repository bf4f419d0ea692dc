package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	discoveryInterval = time.Second
	hereTimeout       = 3 * time.Second
	// lostAfter is how long a node may be without a leader before it logs advice for the operator.
	lostAfter = 30 * time.Second
)

// Discovery contacts the other nodes while this node has no leader, to find them after their
// addresses have changed, or to learn that this node was removed. It is owned by a Server.
type Discovery struct {
	raft    *Server
	removed atomic.Bool // see checkMembership
}

// Here implements peer.PeerServer.
func (re *Discovery) Here(ctx context.Context, r *peer.HereRequest) (*peer.HereReply, error) {
	id := raft.ServerID(r.GetId())
	for _, t := range []string{r.GetId(), r.GetAddress()} {
		if err := meta.CheckText("field of a node", t); err != nil {
			return nil, err
		}
	}

	if who := port.Caller(ctx); who.Name != port.NodeName(raft.Server{ID: id}) {
		return nil, fmt.Errorf("%w: node %s cannot announce the address of another node, %q", rpc.ErrBadRequest, who.Name, id)
	}

	re.raft.addresses.record(id, raft.ServerAddress(r.GetAddress()))
	end := re.raft.logEnd()
	return &peer.HereReply{
		Id:        re.raft.ID(),
		Address:   re.raft.Address(),
		Addresses: re.raft.Addresses(),
		LastTerm:  end.term,
		LastIndex: end.index,
	}, nil
}

// run exchanges addresses with the other nodes whenever this node has no leader or its address in
// the configuration is outdated. It runs until the node closes.
func (re *Discovery) run() {
	lost, said := time.Now(), false
	for {
		re.checkMembership()

		switch {
		case re.connected(), re.Removed():
			lost, said = time.Now(), false
		default:
			re.announceAll()
			if !said && time.Since(lost) > lostAfter {
				said = true
				re.raft.log.Warn("this node cannot find a leader: if the other nodes have moved, start it with --join HOST:PORT of one that is running", "asked", re.candidates())
				if abstains, heard := re.raft.Abstains(); abstains {
					re.raft.log.Warn("it does not vote either: if an unreachable node is gone permanently, and this directory is the newest state of "+
						"this node, stop it, remove the file and start it again", "file", re.raft.dataDir.Path(OriginFile), "answered", heard, "err", errVoteHeld)
				}
			}
		}

		if backoff.Sleep(re.raft.ctx, discoveryInterval) != nil {
			return
		}
	}
}

// connected reports whether there is a leader and the configuration has this node's current
// address. It also returns true if this node is not a member.
func (re *Discovery) connected() bool {
	m, ok := re.raft.addresses.member(raft.ServerID(re.raft.ID()))
	return !ok || m.Address == raft.ServerAddress(re.raft.Address()) && re.raft.LeaderAddress() != ""
}

// candidates returns the addresses at which other nodes might be reachable.
func (re *Discovery) candidates() []string {
	l := slices.Concat(re.raft.opt.Join, re.raft.addresses.all())
	for _, m := range re.raft.Members() {
		l = append(l, string(m.Address))
	}
	slices.Sort(l)
	return slices.DeleteFunc(slices.Compact(l), func(a string) bool { return a == re.raft.Address() })
}

// announceAll exchanges addresses with all candidates in parallel.
func (re *Discovery) announceAll() {
	ctx, cancel := context.WithTimeout(re.raft.ctx, hereTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range re.candidates() {
		wg.Go(func() {
			if err := re.announce(ctx, addr); err != nil {
				re.raft.log.Debug("no node of this cluster is reachable", "at", addr, "err", err)
			}
		})
	}
	wg.Wait()
}

func (re *Discovery) announce(ctx context.Context, addr string) error {
	cc, err := rpc.DialNode(addr, re.raft.opt.TLS)
	if err != nil {
		return err
	}
	defer func() { _ = cc.Close() }() // the call has finished

	r, err := peer.NewPeerClient(cc).Here(ctx, &peer.HereRequest{Id: re.raft.ID(), Address: re.raft.Address()})
	if err != nil {
		return err
	}

	re.raft.addresses.record(raft.ServerID(r.GetId()), raft.ServerAddress(r.GetAddress()))
	re.raft.addresses.hint(r.GetAddresses())
	re.raft.voteHold.recordLogEnd(raft.ServerID(r.GetId()), logEnd{r.GetLastTerm(), r.GetLastIndex()})
	return nil
}

// Removed reports whether the cluster has reported that this node is no longer a member.
func (re *Discovery) Removed() bool { return re.removed.Load() && re.raft.LeaderAddress() == "" }

// checkMembership asks the other nodes whether this node is still a member, if it has no leader.
// Raft does not notify a server that was removed while it was offline.
func (re *Discovery) checkMembership() {
	if re.raft.LeaderAddress() != "" {
		re.removed.Store(false)
		return
	}

	ctx, cancel := context.WithTimeout(re.raft.ctx, hereTimeout)
	defer cancel()

	var wg sync.WaitGroup
	for _, addr := range re.candidates() {
		wg.Go(func() {
			if !re.removed.Load() && re.rejectedBy(ctx, addr) {
				re.NoteRemoved(addr)
			}
		})
	}

	wg.Wait()
}

// NoteRemoved records that the node at addr has reported this node as removed.
func (re *Discovery) NoteRemoved(addr string) {
	if !re.removed.Swap(true) {
		re.raft.log.Warn("this node was removed from its cluster; weir status shows what to do", "told_by", addr)
	}
}

// rejectedBy reports whether the node at addr rejects this node's certificate, or leads a cluster
// that does not include this node. The latter does not count for a node that has never been a
// member and is waiting to join.
func (re *Discovery) rejectedBy(ctx context.Context, addr string) bool {
	cc, err := rpc.DialNode(addr, re.raft.opt.TLS)
	if err != nil {
		return false
	}
	defer func() { _ = cc.Close() }() // the calls have finished

	wasMember := len(re.raft.Members()) > 0
	lead, err := rpc.NewClusterClient(cc).Lead(ctx, &rpc.LeadRequest{})
	if !lead.GetLeading() || !wasMember {
		return errors.Is(rpc.FromStatus(err), rpc.ErrRevoked)
	}

	st, err := rpc.NewProviderClient(cc).Status(ctx, &rpc.StatusRequest{})
	if err != nil { // a removed node may still call Lead, so that it can rejoin, but not Status
		return errors.Is(rpc.FromStatus(err), rpc.ErrRevoked)
	}
	return !slices.ContainsFunc(st.GetNodes(), func(m *rpc.NodeStatus) bool { return m.GetId() == re.raft.ID() })
}
