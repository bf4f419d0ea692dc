package raftstore

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// Revocations returns the cluster's roster of keys for a backup, or nil if no certificate was ever
// revoked. A revocation covers all keys of a name that the roster does not list as accepted, so
// those are included.
func (n *Node) Revocations() []byte {
	all := n.members.Registrar.Roster().AsCommand()
	if len(all.Bans) == 0 {
		return nil
	}
	return meta.Encode(&all)
}

// IsRevoked reports whether this node knows that the certificates of a gateway are revoked.
func (n *Node) IsRevoked(gateway string) bool {
	return n.members.Registrar.Roster().Banned(meta.Subject{Role: rights.Gateway, Name: gateway})
}

// RestoreRevocations adds the result of Revocations to the roster. The node must lead. It returns
// rpc.ErrBadRequest for damaged data.
func (n *Node) RestoreRevocations(ctx context.Context, saved []byte) error {
	cmd, err := decodeRevocations(saved)
	if err != nil {
		return err
	}
	return n.members.Registrar.Restore(ctx, cmd)
}

func decodeRevocations(saved []byte) (*meta.SetKeys, error) {
	cmd, err := meta.Decode(saved)
	if keys, ok := cmd.(*meta.SetKeys); ok && err == nil {
		return keys, nil
	}
	return nil, fmt.Errorf("%w: the list of revoked certificates is damaged", rpc.ErrBadRequest)
}

// restoredRoster returns the zero Roster for missing or damaged data. RestoreRevocations reports
// the damage.
func restoredRoster(saved []byte) (r meta.Roster) {
	if cmd, err := decodeRevocations(saved); err == nil {
		return r.With(cmd)
	}
	return r
}
