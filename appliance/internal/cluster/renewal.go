package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// UncertifiedWait is how long a synchronous flush waits at a gateway whose certificate is invalid.
// It leaves time for a renewal.
const UncertifiedWait = 10 * time.Second

// Renewer renews the process's cluster certificates before they expire.
type Renewer struct {
	proc *daemon.Process
	list []*certs.Loaded
}

// NewRenewer returns a Renewer without certificates; Start adds them.
func NewRenewer(p *daemon.Process) *Renewer {
	return &Renewer{proc: p}
}

// Start must be called before the certificates are used. A provider node is useless without a valid
// certificate, so Start tries to renew an expired one and fails if it cannot. A gateway starts
// regardless, because it has hosts to serve.
func (r *Renewer) Start(ctx context.Context, node, gateway *certs.Loaded) error {
	s := r.proc
	r.list = slices.Compact([]*certs.Loaded{gateway, node})
	for _, l := range r.list {
		l.FollowRenewals()
	}

	if s.Role == api.RoleProvider && r.Invalid() != nil {
		members, _ := certs.Members(daemon.CertsDir(s.Config)) // if they are unreadable, the node's start reports that
		if s.Config.Join != "" {
			members = append(members, s.Config.Join)
		}
		r.renewer(node, func() []string { return members }, func() {}).Renew(ctx)
		return r.Invalid()
	}

	if err := r.Invalid(); err != nil {
		s.Event("error", "certificate.invalid", "hosts are served, and replication is off: "+err.Error())
	}
	return nil
}

// Invalid returns the reason why the cluster would reject this machine's certificate now, or nil.
func (r *Renewer) Invalid() error {
	if len(r.list) == 0 {
		return nil
	}
	return r.list[0].Valid(r.proc.Clock.Now())
}

// RunInBackground renews certificates until the system closes. It calls renewed after each attempt.
func (r *Renewer) RunInBackground(client *rpc.Client, renewed func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, l := range r.list {
		wg.Go(func() { r.renewer(l, client.Addresses, func() { r.whenUp(ctx, renewed) }).Run(ctx) })
	}
	r.proc.Closers.Add("renewal of certificates", func() error {
		cancel()
		wg.Wait()
		return nil
	})
}

// whenUp waits for the start to finish, and calls f unless the system is stopping.
func (r *Renewer) whenUp(ctx context.Context, f func()) {
	for r.proc.Phase() == api.HealthStarting && ctx.Err() == nil {
		time.Sleep(daemon.StartPoll)
	}
	if r.proc.Phase() == api.HealthOK {
		f()
	}
}

func (r *Renewer) renewer(l *certs.Loaded, nodes func() []string, after func()) *certs.Renewer {
	s, dir := r.proc, daemon.CertsDir(r.proc.Config)
	if daemon.HasOwnCertificates(dir) {
		dir = filepath.Join(dir, "ca")
	}

	what := fmt.Sprintf("the certificate of %s %s", l.Identity.Role, l.Identity.Name)
	return &certs.Renewer{
		Loaded:       l,
		Files:        s.Files,
		AuthorityDir: dir,
		Now:          s.Clock.Now,
		Ask:          func(ctx context.Context, conf *tls.Config) ([]byte, error) { return enroll.Renew(ctx, conf, nodes()) },
		Tell: func(end time.Time, err error) {
			if err != nil {
				s.Event("warning", "certificate.not_renewed", fmt.Sprintf("renewing %s, which is valid until %s: %v", what, end.Format(time.DateOnly), err))
			} else {
				s.Event("info", "certificate.renewed", fmt.Sprintf("%s was renewed until %s", what, end.Format(time.DateOnly)))
			}
			after()
		},
	}
}

// Health reports a certificate problem that keeps a gateway from its cluster. It takes precedence
// over the connection errors that it causes.
func (r *Renewer) Health(c *Client) api.Health {
	_, _, refused := c.Latest()
	if err := r.Invalid(); err != nil && refused != nil {
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleCertificate,
			Reason: "replication is off: " + err.Error(),
			Action: "hosts can still write; replication resumes when the certificate is valid, and a node with the authority's key renews it automatically",
		}
	}

	if errors.Is(refused, rpc.ErrRevoked) && r.proc.Role == api.RoleGateway {
		quoted := shell.Word(r.proc.CertName)
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleProviders,
			Reason: "replication is off: " + refused.Error(),
			Action: api.Steps(
				api.Step("if its volumes have moved for good, remove Weir here, or make this computer their standby host", "weir setup standby"),
				api.Step("to readmit this gateway, create a token on a provider node", "weir cluster token --role gateway --name "+quoted),
				"then move "+daemon.CertsDir(r.proc.Config)+" away, and start the gateway with --name "+quoted+" --token TOKEN"),
		}
	}

	return api.Health{State: api.HealthOK}
}
