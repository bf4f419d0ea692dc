package replicate

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Provider is the Shipper's interface to the provider cluster. Every call is idempotent, and blocks
// until it is answered or ctx ends. The errors are defined in replicate/rpc. A call waits for a
// quorum, unless ctx is from rpc.ForUpload.
type Provider interface {
	// OpenSession opens a session for the group under the next session term.
	OpenSession(ctx context.Context, r SessionRequest) (Session, error)

	// PutPack returns when a quorum of the group's replicas has the pack on stable storage. It does
	// not retain p.Bytes. If p is Pooled, the caller must not use p.Bytes afterwards.
	PutPack(ctx context.Context, group ident.GroupID, term uint64, p pack.Pack) error

	// StoredPacks returns how many of the packs, counted from the first, a quorum of the group's
	// replicas has on stable storage already. For a single pack that is missing, it returns
	// rpc.ErrFull, rpc.ErrQuota or rpc.ErrNoQuorum if PutPack would.
	StoredPacks(ctx context.Context, group ident.GroupID, term uint64, packs ...pack.Ref) (int, error)

	// CheckSession returns nil if term is the group's current session term, and rpc.ErrStaleTerm if
	// it is not. It returns rpc.ErrUnknown if the cluster has lost the term or the point head.
	CheckSession(ctx context.Context, group ident.GroupID, term uint64, head ident.Point) error

	// Commit turns c into a point, exactly once however often it is called. inline holds the packs
	// of c that were not uploaded with PutPack.
	Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (number uint64, err error)
}

// SessionRequest identifies a gateway and the group for which it wants a session.
type SessionRequest struct {
	Group       ident.GroupID
	GroupName   string
	Gateway     ident.UUID // ID of the gateway's data directory
	GatewayName string
	Cluster     ident.ClusterID // zero: none known yet
	KnownHead   ident.Point     // last point known to be committed; zero: none
	Sent        ident.Point     // point whose commit may have been sent; zero: none
	Takeover    bool            // take the group from another gateway
	Holder      ident.UUID      // with Takeover, take it only from this gateway; zero: from any owner
	Replace     bool            // continue even if the head is neither KnownHead nor Sent
	Term        uint64          // newest term that the gateway was granted; 0: unknown
	Apart       bool            // create the group even if the gateway has another of the same name
	Images      []chain.Image   // if there are any, the session is granted only if they fit the volumes of the head
	Force       bool            // with Takeover, do not wait for the present gateway to send its last writes
	NamesInUse  []string        // the session is refused if a volume of the head has one of these names
}

// Session holds a granted session term and the state of the group at the provider.
type Session struct {
	Cluster ident.ClusterID
	Term    uint64
	Head    ident.Point
	States  map[ident.VolumeID]leaf.State // at Head
	Volumes []chain.VolumeState           // at Head, without counts

	LeafKey   leaf.Key // for the group: that of Head, or else the cluster's; zero if there is none
	FormatMax uint32   // newest pack format that all nodes can decode; 0: the oldest
}

// learnTimeout bounds the optional Status call in learnNodes.
const learnTimeout = 2 * time.Second

var _ Provider = (*Remote)(nil)

// Remote is a Provider that calls the cluster through an rpc.Client.
type Remote struct {
	// Now is the clock that commit times come from. Its reading is sent with each commit, so that
	// the provider can correct for clock skew. If Now is nil, no reading is sent. Set it before the
	// first call.
	Now func() time.Time

	// Ballot returns the ballot that the primary of a pair holds, or nil. It is sent with each
	// request for a session, which fails with rpc.ErrOutvoted once the partner has taken over.
	// Ballot may be nil. Set it before the first call.
	Ballot func() *rpc.Ballot

	// OnHandover is called when a reply says that another gateway waits for the group. It must not
	// block, and may be nil. Set it before the first call.
	OnHandover func()

	client *rpc.Client
	calls  rpc.ProviderClient

	commits commitSender
	stuck   sync.Map // maps ident.GroupID to the *rpc.Stuck of the latest reply, which may be nil
}

// NewRemote returns a Provider that uses c. The caller remains responsible for closing c.
func NewRemote(c *rpc.Client) *Remote {
	return &Remote{client: c, calls: blocksync.NewProviderClient(c)}
}

func (r *Remote) OpenSession(ctx context.Context, q SessionRequest) (Session, error) {
	reply, err := r.calls.OpenSession(ctx, &rpc.OpenSessionRequest{
		Group:       q.Group.UUID[:],
		GroupName:   q.GroupName,
		Gateway:     q.Gateway[:],
		GatewayName: q.GatewayName,
		Cluster:     knownBytes(q.Cluster.UUID),
		KnownHead:   rpc.FromPoint(q.KnownHead),
		Sent:        rpc.FromPoint(q.Sent),
		Takeover:    q.Takeover,
		Replace:     q.Replace,
		Apart:       q.Apart,
		Holder:      knownBytes(q.Holder),
		Term:        q.Term,
		Images:      fromImages(q.Images),
		NamesInUse:  q.NamesInUse,
		Ballot:      r.ballot(),
		Force:       q.Force,
	})
	if err != nil {
		return Session{}, err
	}

	r.stuck.Store(q.Group, reply.GetStuck())
	r.learnNodes(ctx)
	s := Session{Term: reply.GetTerm(), FormatMax: reply.GetFormatMax(), States: make(map[ident.VolumeID]leaf.State)}
	if s.Cluster.UUID, err = rpc.ToUUID(reply.GetCluster()); err != nil {
		return Session{}, fmt.Errorf("cluster in session reply: %w", err)
	}
	if s.Head, err = rpc.ToPoint(reply.GetHead()); err != nil {
		return Session{}, fmt.Errorf("head in session reply: %w", err)
	}
	if s.Volumes, err = toVolumes(reply.GetVolumes()); err != nil {
		return Session{}, fmt.Errorf("volume in session reply: %w", err)
	}

	for _, v := range s.Volumes {
		s.States[v.Volume] = v.State
	}

	if s.LeafKey, err = leaf.KeyOf(reply.GetLeafKey()); err != nil {
		return Session{}, fmt.Errorf("session reply: %w", err)
	}
	s.LeafKey = cmp.Or((&chain.Commit{Volumes: s.Volumes}).Key(), s.LeafKey)

	return s, nil
}

// toVolumes converts volume states from their RPC form, which has no counts.
func toVolumes(list []*rpc.VolumeState) ([]chain.VolumeState, error) {
	var out []chain.VolumeState
	for _, v := range list {
		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil || len(v.GetStateHash()) != 16 {
			return nil, fmt.Errorf("%w: ID of %d, state hash of %d bytes", rpc.ErrBadRequest, len(v.GetVolume()), len(v.GetStateHash()))
		}

		scheme, err := rpc.ToScheme(v.GetScheme())
		if err != nil {
			return nil, err
		}

		out = append(out, chain.VolumeState{
			Volume:    ident.VolumeID{UUID: id},
			Name:      v.GetName(),
			Size:      v.GetSize(),
			BlockSize: int(v.GetBlockSize()),
			State:     leaf.StateOf([16]byte(v.GetStateHash())),
			Scheme:    scheme,
			Partial:   v.GetPartial(),
		})
	}

	return out, nil
}

// learnNodes fetches the addresses of all cluster nodes, so that a gateway that was configured with
// only one node can find the next leader. If the call fails, the client keeps the addresses that it
// has. Usually the reply to an earlier call has brought them, which saves the round trip.
func (r *Remote) learnNodes(ctx context.Context) {
	if len(r.client.AddressBook()) > 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	st, err := r.calls.Status(ctx, &rpc.StatusRequest{NoGroups: true})
	if err != nil {
		return
	}
	for _, n := range st.GetNodes() {
		r.client.AddFallback(n.GetAddress())
	}
}

// knownBytes returns the wire form of an optional ID: nil if u is zero.
func knownBytes(u ident.UUID) []byte {
	if u.IsZero() {
		return nil
	}
	return u[:]
}

func (r *Remote) PutPack(ctx context.Context, group ident.GroupID, term uint64, p pack.Pack) error {
	q := &rpc.PutPackRequest{Group: group, Term: term, ID: p.ID, Data: p.Bytes}
	if p.Pooled {
		q.OwnPooled()
		defer q.Release()
	}
	_, err := rpc.PutPack(ctx, r.client, q)
	return err
}

func (r *Remote) StoredPacks(ctx context.Context, group ident.GroupID, term uint64, packs ...pack.Ref) (int, error) {
	request := &rpc.HavePacksRequest{Group: group.UUID[:], Term: term}
	for _, p := range packs {
		request.Packs = append(request.Packs, &rpc.PackRef{Id: p.ID[:], Size: p.Size})
	}

	reply, err := r.calls.HavePacks(ctx, request)
	if err != nil {
		return 0, err
	}

	stored := len(packs)
	for _, i := range reply.GetMissing() {
		stored = min(stored, int(i))
	}
	return stored, nil
}

func (r *Remote) CheckSession(ctx context.Context, group ident.GroupID, term uint64, head ident.Point) error {
	reply, err := r.calls.HavePacks(ctx, &rpc.HavePacksRequest{
		Group:     group.UUID[:],
		Term:      term,
		KnownHead: rpc.FromPoint(head),
	})
	r.stuck.Store(group, reply.GetStuck())
	r.noteHandover(reply.GetHandoverWanted())
	return err
}

func (r *Remote) noteHandover(wanted bool) {
	if wanted && r.OnHandover != nil {
		r.OnHandover()
	}
}

// ReportHandover tells the leader that this gateway holds its hosts' writes and, with drained, that
// all earlier ones are committed. It reports whether another gateway still waits for the group. The
// error is rpc.ErrStaleTerm once that gateway has taken it.
func (r *Remote) ReportHandover(ctx context.Context, group ident.GroupID, term uint64, drained bool) (wanted bool, _ error) {
	reply, err := r.calls.HavePacks(ctx, &rpc.HavePacksRequest{
		Group:    group.UUID[:],
		Term:     term,
		Draining: true,
		Drained:  drained,
	})
	return reply.GetHandoverWanted(), err
}

// firstWriteKey is the key under which the context of a commit has intercept.Epoch.FirstWrite. That
// time is no part of the commit, whose encoding all releases share.
type firstWriteKey struct{}

func (r *Remote) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	q := &rpc.CommitRequest{Group: c.Group.UUID[:], Term: term, Commit: c.Encode()}
	if r.Now != nil {
		q.Clock = r.Now().UnixNano()
	}
	if at, _ := ctx.Value(firstWriteKey{}).(time.Time); !at.IsZero() {
		q.FirstWrite = at.UnixNano()
	}

	for _, p := range inline {
		q.Packs = append(q.Packs, p.Bytes)
	}

	reply, err := r.commits.send(ctx, r.calls, q, c)
	if err != nil {
		return 0, err
	}

	r.stuck.Store(c.Group, reply.GetStuck())
	r.noteHandover(reply.GetHandoverWanted())
	return reply.GetNumber(), nil
}
