package setup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/replicate/dial"
)

// probeTimeout is how long a node of the former cluster has to show that it is not lost.
const probeTimeout = 10 * time.Second

// replaceStandby moves a gateway that has joined a cluster to the standby host of a token. That
// host has the same authority if it was restored from a backup. Each group then finds that the
// provider lacks its points, and sends its data again.
func (p *planner) replaceStandby(ctx context.Context, token string, via []string) error {
	g := p.gateway
	t, err := enroll.Parse(token)
	if err != nil {
		return api.Advise(fmt.Errorf("%w: --replace-standby needs the token of the new standby host", api.ErrInvalid), "%s", tokenAdvice)
	}

	former, restored := g.knownNodes(g.role.Data()), g.belongsTo(t)
	if restored {
		former = slices.DeleteFunc(former, func(a string) bool { return slices.Contains(t.Addresses, a) || slices.Contains(via, a) })
	}

	if p.leavesOwnNode {
		if err := p.checkNodeUnused(ctx); err != nil {
			return err
		}
	} else if address := g.firstAnswering(ctx, former); address != "" {
		return api.Advise(fmt.Errorf("%w: the standby host of this gateway is not lost: it answers at %s; nothing was changed", api.ErrConflict, address),
			"check that the token is meant for this computer. To give up that host and its recovery points, shut it down, and repeat the command")
	}

	addresses := t.Addresses
	if len(via) > 0 {
		addresses = via
	}
	if restored && len(former) == 0 {
		return nil
	}
	if !restored { // first, so that a refused token leaves nothing to undo
		p.add(func(ctx context.Context) error { return p.joinBeside(ctx, token, t, via) }, "Join the new cluster as gateway %s.", p.Name)
	}

	g.set("providers", list(addresses...))
	g.stale = true

	if p.leavesOwnNode {
		p.retireNode()
	}

	p.add(func(ctx context.Context) error { return p.changeCluster(ctx, t, addresses) },
		"Stop %s, and give up the former standby host with its recovery points. Attached hosts pause. All data is then sent to %s.",
		g.role.Unit(), addresses[0])
	return nil
}

// changeCluster stops the gateway, and gives it the addresses of the token's cluster, and the
// certificates that joinBeside has obtained there.
func (p *planner) changeCluster(ctx context.Context, t enroll.Token, addresses []string) error {
	g := p.gateway
	if err := service.Run(ctx, "systemctl", "stop", g.role.Unit()); err != nil { // it would store its addresses and certificate again
		return err
	}
	if !g.belongsTo(t) {
		if err := g.exchangeCerts(t); err != nil {
			return err
		}
	}

	defer p.ActAsOwner(g.role.Data())()
	return g.saveNodes(g.role.Data(), addresses)
}

func (s *settings) belongsTo(t enroll.Token) bool {
	return sha256.Sum256(s.identity.Authority()) == t.Fingerprint
}

// knownNodes returns the addresses at which a gateway looks for its cluster.
func (s *settings) knownNodes(data string) []string {
	joined, _ := certs.Members(s.certs()) // the gateway cannot use an unreadable list either
	learned, _ := certs.Members(data)
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Providers, joined, learned))))
}

// saveNodes replaces the addresses that a gateway has learned.
func (s *settings) saveNodes(data string, addresses []string) error {
	if err := certs.SaveMembers(durable.Files{}, s.certs(), addresses); err != nil {
		return err
	}
	return certs.SaveMembers(durable.Files{}, data, addresses)
}

// firstAnswering returns an address at which a node proves that it belongs to the gateway's
// cluster, or "".
func (s *settings) firstAnswering(ctx context.Context, addresses []string) string {
	for _, address := range addresses {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		conn, err := dial.TLS(ctx, address, s.identity.TLS())
		cancel()
		if err == nil {
			conn.Close()
			return address
		}
	}
	return ""
}

// certsOf returns the directory that keeps the gateway's certificates from an authority while it
// uses those of another one.
func (s *settings) certsOf(authority [sha256.Size]byte) string {
	return fmt.Sprintf("%s.%x", filepath.Clean(s.certs()), authority[:4])
}

// joinBeside obtains a certificate without touching the present one. It reuses that of an
// interrupted set-up or of an earlier membership.
func (p *planner) joinBeside(ctx context.Context, token string, t enroll.Token, via []string) error {
	g := p.gateway
	dir := g.certsOf(t.Fingerprint)
	next, err := certs.Open(dir)
	if err != nil {
		if err = p.Join(ctx, dir, token, p.Name, via); err == nil {
			next, err = certs.Open(dir)
		}
	}

	if err != nil {
		return err
	}
	if sha256.Sum256(next.Authority()) != t.Fingerprint {
		return fmt.Errorf("%w: %s holds the certificates of another cluster; move it away", api.ErrConflict, dir)
	}

	lost, err := certs.LostClusters(g.certs())
	if err != nil {
		return err
	}

	lost = slices.DeleteFunc(append(lost, g.identity.Identity.Cluster), func(id ident.ClusterID) bool { return id == next.Identity.Cluster })
	defer p.ActAsOwner(dir)()
	return certs.SaveLostClusters(durable.Files{}, dir, lost)
}

// exchangeCerts switches to the result of joinBeside, and keeps the former certificates.
func (s *settings) exchangeCerts(t enroll.Token) error {
	if err := durable.Rename(s.certs(), s.certsOf(sha256.Sum256(s.identity.Authority()))); err != nil {
		return err
	}
	return durable.Rename(s.certsOf(t.Fingerprint), s.certs())
}

// join gives a gateway without certificates those that an interrupted exchangeCerts has left, or
// else new ones.
func (p *planner) join(ctx context.Context, token string, via []string) error {
	g := p.gateway
	t, _ := enroll.Parse(token) // checkToken has accepted it
	if _, err := certs.Open(g.certsOf(t.Fingerprint)); err == nil {
		return durable.Rename(g.certsOf(t.Fingerprint), g.certs())
	}
	return p.Join(ctx, g.certs(), token, p.Name, via)
}
