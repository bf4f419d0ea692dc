package rights

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// Why a certificate does not count. Each comes with rpc.ErrRevoked. A node that lags can be wrong in all but the first.
var (
	ErrRevoked  = errors.New("was revoked")
	ErrRemoved  = errors.New("was removed from the cluster")
	ErrUnlisted = errors.New("has a key that the cluster does not know, and a machine has left with the authority's key")
)

// Peer is what is known of the other end of a connection, whose certificate the authority has signed.
type Peer struct {
	Key       meta.Key
	Authority meta.KeyHash // that this node trusts
	Known     func() bool  // whether its name is that of a member, or of a gateway that has owned a group
	Joining   bool         // it asks to become a member
}

// Admit returns nil when a peer's certificate counts, and whether its key is listed.
func Admit(r meta.Roster, p Peer) (listed bool, err error) {
	k, listed := r.Find(p.Key)
	refuse := func(why error, more string) (bool, error) {
		return listed, fmt.Errorf("%w: %s %s %w%s", rpc.ErrRevoked, k.Role, k.Name, why, more)
	}
	outside := p.Key.Role == Node && !p.Joining && !p.Known()
	switch {
	case k.Standing == meta.Revoked:
		return refuse(ErrRevoked, since(k))
	case k.Bearer != p.Key.Bearer:
		return listed, fmt.Errorf("%w: the key of %s is that of %s", rpc.ErrRevoked, p.Key.Bearer, k.Bearer)
	case outside && k.Standing == meta.Removed:
		return refuse(ErrRemoved, since(k))
	case outside:
		return refuse(errors.New("is no member of the cluster"), "")
	case !listed && r.Closed(p.Authority) && (r.Knows(k.Bearer) || !p.Known()): // else it was away ever since nodes note keys
		return refuse(ErrUnlisted, "; enter by a token, or run weir cert issue on a cluster node")
	}
	return listed, nil
}

func since(k meta.Key) string { return " at " + time.Unix(k.Since, 0).UTC().Format(time.RFC3339) }
