package members

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// bearerBytesMax is the maximum length of a name in a certificate.
const bearerBytesMax = 63

// rightsServer answers the calls about certificates and grants.
type rightsServer struct {
	rpc.UnimplementedRightsServer
	raft       *consensus.Server
	admission  *Admission
	registrar  *registrar
	membership *Membership
	levels     *Levels
	log        *slog.Logger
}

// Keys implements rpc.RightsServer.
func (x rightsServer) Keys(ctx context.Context, _ *rpc.KeysRequest) (*rpc.KeysReply, error) {
	if port.Forwarded(ctx) {
		return x.reply(x.registrar.localKeys()), nil
	}
	if err := x.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	return x.reply(x.registrar.collectKeys(ctx)), nil
}

// Revoke implements rpc.RightsServer.
func (x rightsServer) Revoke(ctx context.Context, r *rpc.RevokeRequest) (*rpc.KeysReply, error) {
	if err := checkBearer(r.GetName()); err != nil {
		return nil, err
	}
	if err := x.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	b, err := x.bearer(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := x.levels.RequireEnabled(ctx, LevelLocks); err != nil {
		return nil, err
	}

	if b.Role == rights.Node && x.admission.known(b) {
		if _, err := x.membership.Remove(ctx, &rpc.RemoveRequest{Name: b.Name}); err != nil {
			return nil, fmt.Errorf("node %s is a member, and has to be removed first: %w", b.Name, err)
		}
	}

	if err := x.registrar.LowerKeyStatus(ctx, b, meta.Revoked); err != nil {
		return nil, err
	}

	x.log.Warn("certificates revoked", "of", b, "by", port.Owner(port.Caller(ctx)))
	return x.reply(keyInventory{keys: slices.DeleteFunc(x.registrar.Roster().Keys(), func(k meta.Key) bool { return k.Subject != b })}), nil
}

// bearer resolves the target of a revocation. A name that the cluster has never seen needs an
// explicit role, because it may be a typo.
func (x rightsServer) bearer(ctx context.Context, r *rpc.RevokeRequest) (meta.Subject, error) {
	b, roles := meta.Subject{Role: r.GetRole(), Name: r.GetName()}, []string{rights.Node, rights.Gateway, rights.Operator}
	if slices.Contains(roles, b.Role) {
		return b, nil
	}
	if b.Role != "" {
		return b, fmt.Errorf("%w: role %.64q must be one of node, gateway, operator", rpc.ErrBadRequest, b.Role)
	}

	keys := x.registrar.collectKeys(ctx).keys
	roles = slices.DeleteFunc(roles, func(role string) bool {
		b := meta.Subject{Role: role, Name: b.Name}
		return !x.admission.known(b) && !slices.ContainsFunc(keys, func(k meta.Key) bool { return k.Subject == b })
	})
	switch len(roles) {
	case 0:
		return b, fmt.Errorf("%w: the cluster has seen no certificate of %q; if there is one, give its role with --role", rpc.ErrUnknown, b.Name)
	case 1:
		b.Role = roles[0]
		return b, nil
	}

	return b, fmt.Errorf("%w: %s is the name of a %s; choose one with --role", rpc.ErrBadRequest, b.Name, strings.Join(roles, " and of a "))
}

// Grant implements rpc.RightsServer.
func (x rightsServer) Grant(ctx context.Context, r *rpc.GrantRequest) (*rpc.GrantReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := checkBearer(r.GetGateway()); err != nil {
		return nil, err
	}
	if err := x.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if err := x.levels.RequireEnabled(ctx, LevelLocks); err != nil {
		return nil, err
	}

	x.registrar.mu.Lock() // otherwise housekeeping could commit an outdated list of owners
	defer x.registrar.mu.Unlock()

	cmd, err := consensus.Try(x.raft, func(s *meta.State) (*meta.SetOwners, error) { return s.Grant(group, r.GetGateway(), r.GetWithdraw()) })
	if err != nil {
		return nil, err
	}

	_, holder := consensus.Try(x.raft, func(s *meta.State) (ident.UUID, string) { return s.Owner(group) })
	_, err = x.raft.Propose(cmd)
	return &rpc.GrantReply{Gateways: append([]string{holder}, cmd.Former...)}, err
}

func checkBearer(name string) error {
	if name == "" || len(name) > bearerBytesMax || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
		return fmt.Errorf("%w: name %.64q: want 1 to %d of a-z, 0-9, dot and dash", rpc.ErrBadRequest, name, bearerBytesMax)
	}
	return nil
}

func (x rightsServer) reply(c keyInventory) *rpc.KeysReply {
	r := &rpc.KeysReply{Closed: x.registrar.Roster().Closed(x.raft.Identity().Issuer), Authority: c.authority}
	for _, k := range c.keys {
		r.Keys = append(r.Keys, &rpc.Key{
			Hash:     k.Hash[:],
			Role:     k.Role,
			Name:     k.Name,
			Issued:   k.Issued,
			Standing: k.Standing.String(),
			Since:    k.Since,
		})
	}

	return r
}

// toKeys converts the keys that a member has reported, skipping malformed ones.
func toKeys(keys []*rpc.Key) (out []meta.Key) {
	for _, k := range keys {
		if len(k.GetHash()) == len(meta.KeyHash{}) && max(len(k.GetRole()), len(k.GetName())) <= bearerBytesMax {
			out = append(out, meta.Key{
				Hash:    meta.KeyHash(k.GetHash()),
				Subject: meta.Subject{Role: k.GetRole(), Name: k.GetName()},
				Issued:  k.GetIssued(),
			})
		}
	}
	return out
}
