package rights

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Reasons for rejecting a certificate. Admit wraps each together with rpc.ErrRevoked. A lagging
// node can be wrong about all but the first.
var (
	ErrRevoked  = errors.New("was revoked")
	ErrRemoved  = errors.New("was removed from the cluster")
	ErrUnlisted = errors.New("has a key that the cluster does not know, and a removed node had the authority's key")
)

// Peer describes the other end of a connection, whose certificate was signed by the cluster's
// authority.
type Peer struct {
	Key       meta.Key
	Authority meta.KeyHash // the certificate authority that this node trusts
	Known     func() bool  // reports whether the peer's name is that of a member, or of a gateway that has owned a group
	Joining   bool         // the peer is asking to become a member
}

// Admit returns a nil error if the peer's certificate is accepted. listed reports whether the
// roster lists its key.
func Admit(r meta.Roster, p Peer) (listed bool, err error) {
	k, listed := r.Find(p.Key)
	refuse := func(why error, more string) (bool, error) {
		return listed, fmt.Errorf("%w: %s %s %w%s", rpc.ErrRevoked, k.Role, k.Name, why, more)
	}

	outside := p.Key.Role == Node && !p.Joining && !p.Known()
	switch {
	case k.Standing == meta.Revoked:
		return refuse(ErrRevoked, since(k))
	case k.Subject != p.Key.Subject:
		return listed, fmt.Errorf("%w: the key of %s is that of %s", rpc.ErrRevoked, p.Key.Subject, k.Subject)
	case outside && k.Standing == meta.Removed:
		return refuse(ErrRemoved, since(k))
	case outside:
		return refuse(errors.New("is not a member of the cluster"), "")
	case !listed && r.Closed(p.Authority) && (r.Has(k.Subject) || !p.Known()): // exempts a known peer that has been offline since before keys were listed
		return refuse(ErrUnlisted, shell.Step("; join with a token; or, on a cluster node, run", "weir cert issue"))
	}

	return listed, nil
}

func since(k meta.Key) string { return " at " + time.Unix(k.Since, 0).UTC().Format(time.RFC3339) }
