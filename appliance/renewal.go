package appliance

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
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/replicate/rpc"
)

// uncertifiedWait is how long a flush in mode sync waits at a gateway whose certificate is not valid: time for a renewal.
const uncertifiedWait = 10 * time.Second

// renewals keeps the certificates of a role from ending.
type renewals struct {
	proc *process
	list []*certs.Loaded
}

// newRenewals returns a Renewer without certificates; Start adds them.
func newRenewals(p *process) *renewals {
	return &renewals{proc: p}
}

// start comes before anything uses the certificates. A node can do nothing without a valid one, so it tries to renew one
// that has ended, and else does not start. A gateway has hosts to serve, and starts.
func (r *renewals) start(ctx context.Context, node, gateway *certs.Loaded) error {
	s := r.proc
	r.list = slices.Compact([]*certs.Loaded{gateway, node})
	for _, l := range r.list {
		l.FollowRenewals()
	}
	if s.role == api.RoleProvider && r.invalid() != nil {
		members, _ := certs.Members(CertsDir(s.cfg)) // the start of the node tells why they can not be read
		if s.cfg.Join != "" {
			members = append(members, s.cfg.Join)
		}
		r.renewer(node, func() []string { return members }, func() {}).Renew(ctx)
		return r.invalid()
	}
	if err := r.invalid(); err != nil {
		s.event("error", "certificate.invalid", "hosts are served, and replication is off: "+err.Error())
	}
	return nil
}

// invalid says why the cluster would not take this machine's certificate now.
func (r *renewals) invalid() error {
	if len(r.list) == 0 {
		return nil
	}
	return r.list[0].Valid(r.proc.clock.Now())
}

// keep renews in the background until the system closes.
func (r *renewals) keep(client *rpc.Client, renewed func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, l := range r.list {
		wg.Go(func() { r.renewer(l, client.Addresses, func() { r.whenUp(ctx, renewed) }).Keep(ctx) })
	}
	r.proc.closing.add("renewal of certificates", func() error {
		cancel()
		wg.Wait()
		return nil
	})
}

// whenUp waits for the start to finish, and calls f unless the system is stopping.
func (r *renewals) whenUp(ctx context.Context, f func()) {
	for r.proc.phase() == api.HealthStarting && ctx.Err() == nil {
		time.Sleep(hookPoll)
	}
	if r.proc.phase() == api.HealthOK {
		f()
	}
}

func (r *renewals) renewer(l *certs.Loaded, nodes func() []string, after func()) *certs.Renewer {
	s, dir := r.proc, CertsDir(r.proc.cfg)
	if madeByUp(dir) {
		dir = filepath.Join(dir, "ca")
	}
	what := fmt.Sprintf("the certificate of %s %s", l.Identity.Role, l.Identity.Name)
	return &certs.Renewer{Loaded: l, AuthorityDir: dir, Now: s.clock.Now,
		Ask: func(ctx context.Context, conf *tls.Config) ([]byte, error) { return enroll.Renew(ctx, conf, nodes()) },
		Tell: func(end time.Time, err error) {
			if err != nil {
				s.event("warning", "certificate.not_renewed", fmt.Sprintf("renewing %s, which is valid until %s: %v", what, end.Format(time.DateOnly), err))
			} else {
				s.event("info", "certificate.renewed", fmt.Sprintf("%s was renewed until %s", what, end.Format(time.DateOnly)))
			}
			after()
		}}
}

// health tells of a certificate that keeps a gateway from its cluster. All that would be said of connections follows from it.
func (r *renewals) health(c *cluster) api.Health {
	_, _, refused := c.latest()
	if err := r.invalid(); err != nil && refused != nil {
		return api.Health{State: api.HealthDegraded, Reason: "replication is off: " + err.Error(),
			Action: "replication goes on by itself once the certificate is valid; a cluster node that has the authority's key renews it when it is reached"}
	}
	if errors.Is(refused, rpc.ErrRevoked) && r.proc.role == api.RoleGateway {
		return api.Health{State: api.HealthDegraded, Reason: "replication is off: " + refused.Error(),
			Action: fmt.Sprintf("to let it in again: at a provider, weir cluster token --role gateway --name %s; here, move %s away and start with --name %[1]s --token TOKEN",
				r.proc.certName, CertsDir(r.proc.cfg))}
	}
	return api.Health{State: api.HealthOK}
}
