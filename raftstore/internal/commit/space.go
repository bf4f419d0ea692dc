package commit

import (
	"context"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/pack"
)

// checkSpace returns the error with which PutPack would refuse a pack because replicas are full, at
// the group's quota, or unreachable. A gateway thus learns of the refusal without sending the pack.
func (s *PackService) checkSpace(ctx context.Context, group ident.GroupID, replicas meta.Replicas, ref pack.Ref) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	results := make(chan sendResult, len(replicas))
	for _, node := range replicas {
		s.wg.Go(func() {
			results <- sendResult{name: node.Name, ack: meta.Ack{Node: node.ID}, err: s.checkSpaceAt(ctx, node, group, ref)}
		})
	}

	var accepting, failed uint64 // sets of replicas
	var failures []sendResult
	for range replicas {
		if result := <-results; result.err == nil {
			accepting |= replicas.Bit(result.ack.Node)
		} else {
			failed |= replicas.Bit(result.ack.Node)
			failures = append(failures, result)
		}

		if replicas.IsQuorum(accepting) {
			return nil
		}
		if !replicas.IsQuorum(^failed) {
			break
		}
	}

	return quorumError(failures)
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
