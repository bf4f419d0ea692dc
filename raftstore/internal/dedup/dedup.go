package dedup

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Copies is the part of the node's local copies that offers content for deduplication.
type Copies interface {
	NewBlockFinder() *replica.BlockFinder // nil: these copies offer no content for deduplication
}

// Packs checks session terms and stores wire packs on a quorum. commit.PackService implements it.
type Packs interface {
	ReplicasFor(ctx context.Context, group ident.GroupID, term uint64) (meta.Replicas, error)
	PutPack(ctx context.Context, r *rpc.PutPackRequest) (*rpc.PutPackReply, error)
}

// Service lets a gateway reference content that the cluster already has instead of sending it. It
// owns the indexes of that content.
type Service struct {
	rpc.UnsafeLendingServer
	*SeedService
	raft      *consensus.Server
	copies    Copies
	packs     Packs
	lenders   *lenders
	scope     Scope
	encrypted bool
}

// New returns a Service. encrypted says whether the node has a key ring.
func New(raft *consensus.Server, copies Copies, packs Packs, seeds *SeedService, scope Scope, encrypted bool) *Service {
	return &Service{
		SeedService: seeds,
		raft:        raft,
		copies:      copies,
		packs:       packs,
		scope:       scope,
		encrypted:   encrypted,
		lenders:     newLenders(),
	}
}

// Scope says which groups may deduplicate against the content of which others.
type Scope string

// The values of Scope.
const (
	ScopeCluster Scope = "cluster" // all groups of all gateways; the default
	ScopeGateway Scope = "gateway" // groups of the same gateway
	ScopeOff     Scope = "off"
)

// Check returns port.ErrOptions if l is neither empty nor a known Scope.
func (l Scope) Check() error {
	if !slices.Contains([]Scope{"", ScopeCluster, ScopeGateway, ScopeOff}, l) {
		return fmt.Errorf("%w: lending is %q, want %q, %q or %q", port.ErrOptions, l, ScopeCluster, ScopeGateway, ScopeOff)
	}
	return nil
}

// StoreDomain returns replica.Options.Domain for the scope.
func (l Scope) StoreDomain(raft *consensus.Server) func(ident.GroupID) string {
	switch l {
	case ScopeOff:
		return nil
	case ScopeGateway:
		return func(id ident.GroupID) string {
			return consensus.View(raft, func(st *meta.State) string { return gatewayDomain(st, id) })
		}
	}
	return func(ident.GroupID) string { return string(ScopeCluster) }
}

func gatewayDomain(st *meta.State, id ident.GroupID) string {
	g, err := st.Group(id)
	switch {
	case err != nil && !st.Deleted(id): // the node may still be replaying the Raft log
		return ""
	case err != nil || g.GatewayName == "":
		return "group/" + id.String()
	}
	return "gateway/" + g.GatewayName
}

// lenders holds one index for each deduplication domain.
type lenders struct {
	secret [32]byte // keys the challenges; new in each run of the node

	mu sync.Mutex
	by map[string]*replica.BlockFinder
}

func newLenders() *lenders {
	l := &lenders{by: map[string]*replica.BlockFinder{}}
	rand.Read(l.secret[:])
	return l
}

// challenge returns the key for a session's proofs of possession. It differs between sessions and
// between runs of the node.
func (l *lenders) challenge(group ident.GroupID, term uint64) []byte {
	h := hmac.New(sha256.New, l.secret[:])
	h.Write(group.UUID[:])
	h.Write(binary.LittleEndian.AppendUint64(nil, term))
	return h.Sum(nil)[:blockref.ChallengeBytes]
}

// of returns the index of a domain, or nil if the copies offer no content for deduplication.
func (l *lenders) of(domain string, c Copies) *replica.BlockFinder {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.by[domain] == nil {
		lender := c.NewBlockFinder()
		if lender == nil {
			return nil
		}
		l.by[domain] = lender
		for _, o := range l.by {
			o.Share(len(l.by))
		}
	}

	return l.by[domain]
}

// domain returns the name of a group's deduplication domain and the groups in it. The name is empty
// if deduplication is off. A node with a key ring encrypts each group with its own key, so there
// each group is its own domain.
func (s *Service) domain(ctx context.Context, group ident.GroupID) (name string, groups []ident.GroupID, err error) {
	s.raft.Read(func(st *meta.State) {
		var g meta.Group
		if g, err = st.Group(group); err != nil {
			return
		}

		switch {
		case s.scope == ScopeOff:
		case s.encrypted, s.scope == ScopeGateway && (g.GatewayName == "" || g.GatewayName != port.Caller(ctx).Name):
			name, groups = "group/"+group.String(), []ident.GroupID{group}
		default:
			name = string(ScopeCluster)
			if s.scope == ScopeGateway {
				name = "gateway/" + g.GatewayName
			}
			for _, o := range st.Groups() {
				if s.scope != ScopeGateway || o.GatewayName == g.GatewayName {
					groups = append(groups, o.ID)
				}
			}
		}
	})

	return name, groups, err
}

// Find implements rpc.LendingServer.
func (s *Service) Find(ctx context.Context, r *rpc.FindRequest) (*rpc.FindReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	leaves, blocks, err := parseQuery(r)
	if err != nil {
		return nil, err
	}
	scheme, err := rpc.ToScheme(r.GetScheme())
	if err != nil {
		return nil, err
	}
	if _, err := s.packs.ReplicasFor(ctx, group, r.GetTerm()); err != nil {
		return nil, err
	}

	name, groups, err := s.domain(ctx, group)
	if err != nil || name == "" {
		return &rpc.FindReply{}, err
	}

	lender := s.lenders.of(name, s.copies)
	if lender == nil {
		return &rpc.FindReply{}, nil
	}

	reply, places := &rpc.FindReply{Lends: true, Challenge: s.lenders.challenge(group, r.GetTerm())}, make([]pack.Location, len(leaves))
	if r.GetPoint() != 0 {
		places, err = lender.FindAt(group, r.GetPoint(), scheme, blocks, leaves)
	} else {
		reply.Seeded = len(r.GetVolume()) > 0 && s.SeedService.find(ctx, r, blocks, places)
		err = findRest(ctx, lender, group, groups, leaves, places)
	}

	if err != nil {
		return nil, err
	}

	reply.Runs = blockref.AppendFound(nil, places)
	return reply, nil
}

// findRest looks in the store for the leaves that have no place yet. It overwrites the other
// leaves.
func findRest(ctx context.Context, finder *replica.BlockFinder, own ident.GroupID, groups []ident.GroupID, leaves []leaf.Leaf, places []pack.Location) error {
	for i := range places {
		if !places[i].IsZero() {
			leaves[i] = 0
		}
	}
	stored, err := finder.Find(ctx, own, groups, leaves)
	for i := range stored {
		places[i] = cmp.Or(places[i], stored[i])
	}
	return err
}

// parseQuery returns the leaves of a query, and their blocks if it names a point or a volume.
func parseQuery(r *rpc.FindRequest) (leaves []leaf.Leaf, blocks []uint64, _ error) {
	const blocksMax = 1 << 48
	b := r.GetLeaves()
	if len(b)%8 != 0 || len(b)/8 > blockref.LeavesMax {
		return nil, nil, fmt.Errorf("%w: %d bytes of leaves, at most %d", rpc.ErrBadRequest, len(b), 8*blockref.LeavesMax)
	}

	leaves = blockdiff.Decode(b)
	if r.GetPoint() == 0 && len(r.GetVolume()) == 0 {
		return leaves, nil, nil
	}

	var at uint64
	for _, step := range r.GetSteps() {
		at = min(at+min(step, blocksMax), blocksMax)
		blocks = append(blocks, at)
	}

	if len(blocks) != len(leaves) || at == blocksMax {
		return nil, nil, fmt.Errorf("%w: %d blocks up to %d for %d leaves", rpc.ErrBadRequest, len(blocks), at, len(leaves))
	}
	return leaves, blocks, nil
}

// PutBorrowed implements rpc.LendingServer. When the pack is acknowledged, it is complete, verified
// and on a quorum of replicas, and no longer depends on the content that it referenced.
func (s *Service) PutBorrowed(ctx context.Context, r *rpc.PutBorrowedRequest) (*rpc.PutBorrowedReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	id, err := rpc.ToPackID(r.GetId())
	if err != nil {
		return nil, err
	}
	if _, err := s.packs.ReplicasFor(ctx, group, r.GetTerm()); err != nil {
		return nil, err
	}

	b, err := s.assemble(ctx, group, r)
	if err != nil {
		return nil, err
	}

	reply, err := s.packs.PutPack(ctx, &rpc.PutPackRequest{Group: group, Term: r.GetTerm(), ID: id, Data: b})
	if err != nil && pack.Sum(b) != id { // PutPack checks the ID, and hashing is most of the work
		return nil, fmt.Errorf("%w: the deduplicated blocks of pack %s do not match the gateway's data", rpc.ErrMissing, id)
	}
	return &rpc.PutBorrowedReply{Nodes: reply.GetNodes()}, err
}

// assemble builds a pack from literals and references. It returns rpc.ErrMissing if referenced
// content is not here. The gateway then sends the whole pack.
func (s *Service) assemble(ctx context.Context, group ident.GroupID, r *rpc.PutBorrowedRequest) ([]byte, error) {
	name, groups, err := s.domain(ctx, group)
	if err != nil {
		return nil, err
	}

	lender := s.lenders.of(name, s.copies)
	if name == "" || lender == nil || !hmac.Equal(r.GetChallenge(), s.lenders.challenge(group, r.GetTerm())) {
		return nil, fmt.Errorf("%w: node %s cannot use deduplication matches from another node, or from before its restart", rpc.ErrMissing, s.raft.Name())
	}

	proof := blockref.Proof(s.raft.Cluster(), group, r.GetChallenge())
	b, err := blockref.Join(int(r.GetSize()), r.GetLiterals(), r.GetParts(), proof, func(from pack.Location, b []byte) error {
		if from.Volume < seedVolume {
			if err := lender.Read(groups, from, b); err != nil {
				return fmt.Errorf("%w: %w", rpc.ErrMissing, err)
			}
		} else if s.SeedService.read(ctx, from, b) != nil { // the cause names files of a node, and that node logs it
			return fmt.Errorf("%w: seed %d cannot be read", rpc.ErrMissing, from.Number)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !hmac.Equal(proof.Sum(nil), r.GetProof()) {
		return nil, fmt.Errorf("%w: the deduplicated blocks do not match the gateway's data", rpc.ErrMissing)
	}
	return b, nil
}
