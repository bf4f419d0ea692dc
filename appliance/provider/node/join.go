package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/target/shell"
)

// InitCluster creates in dir the authority of a new cluster and the certificate of its first node.
// The authority's key stays in dir.
func InitCluster(dir, name string) (certs.Identity, error) {
	id, err := certs.InitCluster(dir, name, time.Now())
	if errors.Is(err, os.ErrExist) {
		return id, api.WithAdvice(fmt.Errorf("%w: %s holds certificates already", api.ErrConflict, dir),
			api.Step("give another directory; or, to start the node, run", "weir provider --bootstrap"))
	}
	return id, err
}

// Join creates a key in dir, presents the token to the cluster, and stores the certificate that it
// receives. An empty name defaults to the host name. The addresses in via are tried before those in
// the token, which may be unreachable behind forwarded ports. A retry after a failure reuses the
// same key.
func Join(ctx context.Context, dir, token, name string, via []string) (certs.Identity, []string, error) {
	t, err := enroll.Parse(token)
	if err != nil {
		return certs.Identity{}, nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	if name == "" {
		if name, err = os.Hostname(); err != nil {
			return certs.Identity{}, nil, err
		}
	}

	key, err := certs.PrepareKey(dir)
	if errors.Is(err, os.ErrExist) {
		return certs.Identity{}, nil, api.WithAdvice(fmt.Errorf("%w: %s holds a certificate already", api.ErrConflict, dir),
			api.Step("this computer has already joined; to see which cluster, run", "weir cert show "+shell.Word(dir)),
			"to join another cluster, give another directory")
	}

	if err != nil {
		return certs.Identity{}, nil, err
	}

	t.Addresses = slices.Concat(via, slices.DeleteFunc(t.Addresses, func(a string) bool { return slices.Contains(via, a) }))
	reply, err := enroll.Enroll(ctx, t, name, key)
	if err != nil {
		return certs.Identity{}, nil, joinError(err)
	}

	id, err := certs.Adopt(dir, certs.Enrollment{
		Certificate: reply.Certificate,
		Authority:   reply.Authority,
		Key:         reply.Key,
		Members:     reply.Addresses,
	})
	return id, reply.Addresses, err
}

// joinError converts an enrollment error to an API error.
func joinError(err error) error {
	switch {
	case errors.Is(err, enroll.ErrRefused):
		return api.WithAdvice(fmt.Errorf("%w: %w", api.ErrUnauthorized, err), api.Step("to create another token, run on a provider node (with --role node for a node)", "weir cluster token"))
	case errors.Is(err, enroll.ErrAuthority):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrUnauthorized, err), "the address belongs to another cluster, or the connection is being intercepted")
	}
	return api.Advise(fmt.Errorf("%w: no node of the cluster is reachable: %w", api.ErrUnavailable, err),
		"if the nodes have other addresses from here, as behind forwarded ports, give one: --via for weir cluster join, "+
			"--providers for a gateway, or --join for a node")
}

// enrollment sets the options with which a provider node admits other machines, and the addresses
// at which it may join.
func (s *Node) enrollment(opt *raftstore.Options, l *certs.Loaded) error {
	dir := daemon.CertsDir(s.proc.Config)
	if s.proc.Role == api.RoleAll {
		if !s.proc.Config.Listens() {
			return nil
		}
		dir = filepath.Join(dir, "ca")
	}

	opt.AuthorityCertificate = l.Authority()

	a, err := certs.OpenAuthority(dir)
	switch {
	case err == nil && a.Cluster == l.Identity.Cluster:
		opt.Authority = a
		opt.Renew = func(c *x509.Certificate) ([]byte, error) { return a.Renew(c, s.proc.Clock.Now()) }
		opt.Issued = func() []*x509.Certificate { return certs.Issued(dir) }
	case err == nil:
		return fmt.Errorf("%w: %s holds the authority of cluster %s and the certificate of a node of %s", api.ErrInvalid, dir, a.Cluster, l.Identity.Cluster)
	case !errors.Is(err, os.ErrNotExist):
		return err
	}

	if opt.Bootstrap || len(opt.Join) > 0 {
		return nil
	}

	opt.Join, err = certs.Members(dir)
	return err
}
