package members

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Options configure the components of this package. Fields that also exist in raftstore.Options are
// documented there.
type Options struct {
	TLS               *tls.Config
	Join              []string
	ReplicationFactor int
	MinimumDays       uint32
	WasPrivate        bool
	LeafKey           leaf.Key
	KeepLast          int
	KeepLastSet       bool // KeepLast was set explicitly
	VoterGoneAfter    time.Duration

	AuthorityCertificate []byte
	Authority            Authority
	Renew                func(*x509.Certificate) ([]byte, error)
	Issued               func() []*x509.Certificate
	SavedRoster          meta.Roster // the roster saved before the node last stopped
	RestoredRoster       meta.Roster // from a backup

	Report   func(only ident.GroupID) *peer.ReportReply // returns this node's report; zero: on all groups
	Contacts *contact.Tracker
	Audit    port.Audit
	Now      func() time.Time // the wall clock
	Clock    func() time.Time // a monotonic clock
	Logger   *slog.Logger
}

// Parts holds the components of this package, wired together. The node owns them and passes each to
// the code that needs it.
type Parts struct {
	Reports    *Reports
	Levels     *Levels
	Membership *Membership
	Admission  *Admission
	Registrar  *registrar
	Enrolment  *Enrolment
	Rights     rpc.RightsServer
}

// New creates the components without starting anything. Their work ends when ctx is canceled.
func New(ctx context.Context, s *consensus.Server, at *port.Port, others *port.Peers, opt Options) *Parts {
	log := opt.Logger
	p := &Parts{}
	p.Reports = &Reports{
		raft:      s,
		peers:     others,
		contacts:  opt.Contacts,
		discovery: s.Discovery,
		report:    opt.Report,
		clock:     opt.Clock,
		log:       log,
	}

	p.Levels = &Levels{raft: s, reports: p.Reports, keepLastSet: opt.KeepLastSet, newLeafKey: cmp.Or(opt.LeafKey, leaf.NewKey())}
	p.Admission = &Admission{
		raft:        s,
		audit:       opt.Audit,
		savedRoster: opt.SavedRoster,
		restored:    opt.RestoredRoster,
		provisional: map[meta.KeyHash]time.Time{},
	}

	p.Registrar = &registrar{
		ctx:       ctx,
		opt:       &opt,
		raft:      s,
		peers:     others,
		admission: p.Admission,
		levels:    p.Levels,
		log:       log,
	}

	p.Admission.registrar = p.Registrar

	p.Membership = &Membership{
		ctx:       ctx,
		opt:       &opt,
		raft:      s,
		reports:   p.Reports,
		levels:    p.Levels,
		registrar: p.Registrar,
		log:       log,
	}

	p.Enrolment = &Enrolment{
		ctx:       ctx,
		opt:       &opt,
		raft:      s,
		port:      at,
		peers:     others,
		admission: p.Admission,
		registrar: p.Registrar,
		reports:   p.Reports,
		log:       log,
	}

	p.Rights = rightsServer{
		raft:       s,
		admission:  p.Admission,
		registrar:  p.Registrar,
		membership: p.Membership,
		levels:     p.Levels,
		log:        log,
	}

	return p
}
