package commit

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
)

// checkSpace returns the error with which PutPack would refuse a pack because replicas are full or
// at the group's quota. A gateway thus learns of the refusal without sending the pack.
func (s *PackService) checkSpace(ctx context.Context, group ident.GroupID, replicas meta.Replicas, ref pack.Ref) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	results := make(chan sendResult, len(replicas))
	for _, node := range replicas {
		s.wg.Go(func() {
			results <- sendResult{ack: meta.Ack{Node: node.ID}, err: s.checkSpaceAt(ctx, node, group, ref)}
		})
	}

	var accepting uint64 // a set of replicas
	var refusals []error
	for range replicas {
		result := <-results
		switch {
		case result.err == nil:
			accepting |= replicas.Bit(result.ack.Node)
		case errors.Is(result.err, errkind.Full), errors.Is(result.err, rpc.ErrQuota):
			refusals = append(refusals, fmt.Errorf("%s: %w", result.ack.Node, result.err))
		}

		if replicas.IsQuorum(accepting) {
			return nil
		}
	}

	return errors.Join(refusals...)
}

func (s *PackService) checkSpaceAt(ctx context.Context, node meta.Node, group ident.GroupID, ref pack.Ref) error {
	if node.ID == s.raft.ID() {
		return s.deleter.CheckSpace(group, ref)
	}

	request := &peer.HasRequest{Packs: [][]byte{ref.ID[:]}, Group: group.UUID[:], PackBytes: ref.Size}
	_, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.HasReply, error) {
		return peer.NewPeerClient(cc).Has(ctx, request)
	})
	return err
}
