package members

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Enrolment issues join tokens, exchanges tokens for certificates, and renews certificates. All of
// its persistent data is in the State.
type Enrolment struct {
	ctx       context.Context // canceled when the node closes
	opt       *Options
	raft      *consensus.Server
	port      *port.Port
	peers     *port.Peers
	admission *Admission
	registrar *registrar
	reports   *Reports
	log       *slog.Logger

	wg sync.WaitGroup // goroutines that serve new machines and renewals
}

// Authority is the cluster's certificate authority. Its methods are safe for concurrent use.
type Authority interface {
	// Sign issues a DER certificate for the public key in a PKCS #10 request. It ignores the rest
	// of the request.
	Sign(csr []byte, role, name string) ([]byte, error)
	// Key returns the authority's private key in PKCS #8 form. Nodes that join by token receive it,
	// so that tokens work as long as one of those nodes survives.
	Key() ([]byte, error)
}

// signTimeout limits a signing request to one node that may have the authority's key.
const signTimeout = 5 * time.Second

// errNoAuthority means that tokens cannot be used, because no reachable node can sign certificates.
var errNoAuthority = fmt.Errorf("%w: no online node has the key of the authority; %s", rpc.ErrToken,
	shell.Step("copy ca.key into the certificates of a node and restart it, or issue certificates where the key is kept",
		"weir cert issue --ca DIR --out DIR --role ROLE --name NAME"))

// Enroll implements peer.PeerServer.
func (e *Enrolment) Enroll(ctx context.Context, r *peer.EnrollRequest) (*peer.EnrollReply, error) {
	if len(r.GetSecret()) != enroll.SecretBytes {
		return nil, fmt.Errorf("%w: secret of %d bytes", rpc.ErrBadRequest, len(r.GetSecret()))
	}
	if err := errors.Join(meta.CheckText("role", r.GetRole()), meta.CheckText("name", r.GetName())); err != nil {
		return nil, err
	}

	key, err := keyOf(r.GetCsr())
	if err != nil {
		return nil, err
	}
	if err := e.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	hash := meta.TokenHash(enroll.Hash(r.GetSecret()))
	newcomer := meta.Key{
		Hash:    key,
		Subject: meta.Subject{Role: r.GetRole(), Name: r.GetName()},
		Issued:  e.opt.Now().Unix(),
	}

	if hash, err = e.ownToken(hash, newcomer); err != nil {
		return nil, err
	}
	if err := e.mayEnroll(ctx, hash, newcomer); err != nil {
		return nil, err
	}

	use := &meta.UseToken{Hash: hash, Role: r.GetRole(), Name: r.GetName(), Key: key, Now: e.opt.Now().UnixNano()}
	if _, err := e.raft.Propose(use); err != nil {
		return nil, err
	}
	if err := e.registrar.Enrolled(ctx, newcomer); err != nil {
		return nil, err
	}

	signed, err := e.signSomewhere(ctx, hash, r.GetCsr())
	if err != nil {
		return nil, err
	}

	e.log.Info("admitted by token", "token", hash, "role", r.GetRole(), "name", r.GetName())
	return &peer.EnrollReply{
		Certificate: signed.GetCertificate(),
		Key:         signed.GetKey(),
		Addresses:   e.raft.Addresses(),
	}, nil
}

// mayEnroll prevents a new machine from taking over another machine's name, and a removed or
// revoked key from returning by reusing its token. It reveals nothing to a caller without a known
// token.
func (e *Enrolment) mayEnroll(ctx context.Context, hash meta.TokenHash, k meta.Key) error {
	token, ok := consensus.Try(e.raft, func(st *meta.State) (meta.Token, bool) { return st.Tokens.Get(hash) })
	have, listed := e.registrar.Roster().Find(k)
	switch {
	case ok && listed && have.Standing != meta.Accepted:
		return fmt.Errorf("%w: the key of this machine was revoked; move its directory of certificates away, and join again", rpc.ErrToken)
	case !ok || token.Used():
		return nil
	case k.Role == rights.Node:
		return e.freeForNode(ctx, k.Name, token)
	case k.Role == rights.Gateway && token.Name == "":
		return e.checkNewGateway(k.Subject)
	}

	return nil
}

// freeForNode rejects the name of a reachable member. It also rejects the name of an unreachable
// member, which may just be restarting, unless the token was issued for a specific name.
func (e *Enrolment) freeForNode(ctx context.Context, name string, token meta.Token) error {
	known, err := e.raft.Node(name)
	if err != nil {
		return nil
	}

	if _, err := e.reports.reportOf(ctx, known, ident.GroupID{}); err == nil {
		return fmt.Errorf("%w: node %s is a member of the cluster and is online; choose another name, or stop it first to replace it",
			rpc.ErrExists, name)
	}

	if token.Name == "" {
		return fmt.Errorf("%w: node %s is an unreachable member of the cluster; %s", rpc.ErrExists, name,
			shell.Step("its replacement needs a token for that name", "weir cluster token --role node --name "+shell.Word(name)))
	}

	return nil
}

// signSomewhere gets the certificate of an admitted machine signed by this node or, if it lacks the
// authority's key, by another.
func (e *Enrolment) signSomewhere(ctx context.Context, hash meta.TokenHash, csr []byte) (*peer.SignReply, error) {
	req := &peer.SignRequest{Hash: hash[:], Csr: csr}
	if e.opt.Authority != nil {
		return e.Sign(ctx, req)
	}

	err := errNoAuthority

	for _, node := range e.raft.Nodes() {
		if node.ID == e.raft.ID() {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, signTimeout)
		reply, failed := port.Call(ctx, e.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.SignReply, error) {
			return peer.NewPeerClient(cc).Sign(ctx, req)
		})

		cancel()
		if failed == nil {
			return reply, nil
		}

		e.log.Debug("signing", "at", node.Name, "err", failed)
	}

	return nil, err
}

// Sign implements peer.PeerServer. It signs only if the State has a token that was used with the
// same public key, and takes the role and name from that token.
func (e *Enrolment) Sign(ctx context.Context, r *peer.SignRequest) (*peer.SignReply, error) {
	if e.opt.Authority == nil {
		return nil, errNoAuthority
	}
	if len(r.GetHash()) != len(meta.TokenHash{}) {
		return nil, fmt.Errorf("%w: hash of %d bytes", rpc.ErrBadRequest, len(r.GetHash()))
	}

	key, err := keyOf(r.GetCsr())
	if err != nil {
		return nil, err
	}

	var t meta.Token
	err = e.raft.Wait(ctx, func(st *meta.State) (bool, error) {
		var ok bool
		t, ok = st.Tokens.Get(meta.TokenHash(r.GetHash()))
		return ok && t.Used(), nil
	})
	if err != nil {
		return nil, err
	}
	if t.Key != key {
		return nil, fmt.Errorf("%w: it was used with another key", rpc.ErrToken)
	}

	cert, err := e.opt.Authority.Sign(r.GetCsr(), t.Role, t.Bearer)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}

	reply := &peer.SignReply{Certificate: cert}
	if t.Role == rights.Node {
		reply.Key, err = e.opt.Authority.Key()
	}
	return reply, err
}

// keyOf returns the SHA-256 of the public key in a certificate request, after checking that the
// request's signature proves possession of the private key.
func keyOf(csr []byte) ([sha256.Size]byte, error) {
	r, err := x509.ParseCertificateRequest(csr)
	if err == nil {
		err = r.CheckSignature()
	}
	if err != nil {
		return [sha256.Size]byte{}, fmt.Errorf("%w: certificate request: %w", rpc.ErrBadRequest, err)
	}
	return sha256.Sum256(r.RawSubjectPublicKeyInfo), nil
}
