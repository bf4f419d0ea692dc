package members

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Limits on the lifetime of a token.
const (
	tokenLifeMin = time.Second
	tokenLifeMax = 30 * 24 * time.Hour
)

// AddToken implements rpc.ClusterServer.
func (e *Enrolment) AddToken(ctx context.Context, r *rpc.AddTokenRequest) (*rpc.AddTokenReply, error) {
	life := time.Duration(r.GetTtl())
	if life < tokenLifeMin || life > tokenLifeMax {
		return nil, fmt.Errorf("%w: a token can be valid for %v to %v, not %v", rpc.ErrBadRequest, tokenLifeMin, tokenLifeMax, life)
	}
	if err := meta.CheckText("name", r.GetName()); err != nil {
		return nil, err
	}
	if r.GetName() == enroll.NewGateways && r.GetRole() != rights.Gateway {
		return nil, fmt.Errorf("%w: only a token for gateways can admit several computers", rpc.ErrBadRequest)
	}
	if e.opt.AuthorityCertificate == nil {
		return nil, errNoAuthority
	}
	if err := e.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	secret, err := enroll.NewToken(r.GetRole(), e.opt.AuthorityCertificate, e.raft.Addresses())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}

	now := e.opt.Now()
	t := meta.Token{
		Hash:    enroll.Hash(secret.Secret[:]),
		Role:    r.GetRole(),
		Name:    r.GetName(),
		Issuer:  port.Owner(port.Caller(ctx)),
		Expires: now.Add(life).UnixNano(),
	}

	if _, err := e.raft.Propose(&meta.AddToken{Token: t, Now: now.UnixNano()}); err != nil {
		return nil, err
	}

	e.log.Info("token issued", "token", t.Hash, "role", t.Role, "name", t.Name, "by", t.Issuer, "expires", time.Unix(0, t.Expires))
	return &rpc.AddTokenReply{Token: secret.String(), Id: t.Hash.String(), Expires: t.Expires}, nil
}

// ownToken returns the single-use token that admits a newcomer. That is the presented one, unless
// it is for enroll.NewGateways: then ownToken adds a token for the newcomer's name, which has no
// secret of its own.
func (e *Enrolment) ownToken(presented meta.TokenHash, newcomer meta.Key) (meta.TokenHash, error) {
	get := func(hash meta.TokenHash) (meta.Token, bool) {
		return consensus.Try(e.raft, func(st *meta.State) (meta.Token, bool) { return st.Tokens.Get(hash) })
	}

	t, _ := get(presented)
	now := e.opt.Now().UnixNano()
	if t.Name != enroll.NewGateways || t.Role != newcomer.Role || now >= t.Expires {
		return presented, nil // UseToken gives the reason for a refusal
	}

	t.Hash, t.Name = sha256.Sum256(append(presented[:], newcomer.Name...)), newcomer.Name
	own, exists := get(t.Hash)
	if own.Key == newcomer.Hash {
		return t.Hash, nil // its reply was lost
	}

	if err := e.checkNewGateway(newcomer.Subject); err != nil || exists {
		return t.Hash, err
	}

	_, err := e.raft.Propose(&meta.AddToken{Token: t, Now: now})
	return t.Hash, err
}

// checkNewGateway rejects the name of a gateway that the cluster knows, whether it runs or not,
// because the name gives access to that gateway's groups.
func (e *Enrolment) checkNewGateway(gateway meta.Subject) error {
	if !consensus.View(e.raft, func(st *meta.State) bool { return knowsGateway(st, gateway) }) {
		return nil
	}
	return fmt.Errorf("%w: the cluster already has a gateway %s; %s", rpc.ErrExists, gateway.Name,
		shell.Step("choose another name, or get a token that replaces it", "weir cluster token --role gateway --name "+shell.Word(gateway.Name)))
}

// knowsGateway also looks at the tokens, because a new cluster does not list keys yet.
func knowsGateway(st *meta.State, gateway meta.Subject) bool {
	roster := st.Roster()
	return len(st.OwnedBy(gateway.Name)) > 0 ||
		slices.ContainsFunc(roster.Keys(), func(k meta.Key) bool { return k.Subject == gateway }) ||
		slices.ContainsFunc(st.Tokens.All(), func(t meta.Token) bool { return t.Role == gateway.Role && t.Bearer == gateway.Name })
}

// Tokens implements rpc.ClusterServer.
func (e *Enrolment) Tokens(ctx context.Context, _ *rpc.TokensRequest) (*rpc.TokensReply, error) {
	if err := e.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	r := &rpc.TokensReply{}
	for _, t := range consensus.View(e.raft, func(st *meta.State) []meta.Token { return st.Tokens.All() }) {
		r.Tokens = append(r.Tokens, &rpc.TokenStatus{
			Id:      t.Hash.String(),
			Role:    t.Role,
			Name:    t.Name,
			Issuer:  t.Issuer,
			Expires: t.Expires,
			Bearer:  t.Bearer,
		})
	}

	return r, nil
}

// RemoveToken implements rpc.ClusterServer.
func (e *Enrolment) RemoveToken(ctx context.Context, r *rpc.RemoveTokenRequest) (*rpc.RemoveTokenReply, error) {
	if err := e.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	t, err := consensus.Try(e.raft, func(st *meta.State) (meta.Token, error) { return st.Tokens.Find(r.GetId()) })
	if err != nil {
		return nil, err
	}
	_, err = e.raft.Propose(&meta.RemoveToken{Hash: t.Hash})
	return &rpc.RemoveTokenReply{}, err
}
