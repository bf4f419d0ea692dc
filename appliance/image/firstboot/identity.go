package firstboot

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/enroll"
)

// joinTimeout is shorter than the time for which a browser waits for a response.
const joinTimeout = 2 * time.Minute

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return !errors.Is(err, os.ErrNotExist)
}

// member returns the configuration and the certificate of a gateway or node.
func (m *Machine) member(s *Settings, role string) (setup.Member, error) {
	cfg, err := m.configOf(s, role)
	cfg.Certs = cmp.Or(cfg.Certs, filepath.Join(cfg.Data, "certs"))
	cfg.Name = cmp.Or(cfg.Name, strings.ToLower(s.Hostname))
	if err != nil || !exists(cfg.Certs, "node.crt") {
		return setup.Member{Config: cfg}, err
	}
	identity, err := certs.Open(cfg.Certs)
	if err == nil {
		cfg.Name = identity.Identity.Name
	}
	return setup.Member{Config: cfg, Identity: identity}, err
}

// enrol gives a role its certificate, unless it has one, and adds the keys with which it finds its
// cluster to s.
func (a *Activation) enrol(ctx context.Context, p *Plan, s *Settings, role string) error {
	if role == roleUp { // it creates its own certificates
		return nil
	}

	member, err := a.Machine.member(s, role)
	if err != nil {
		return err
	}

	getsCertificate := member.Identity == nil || p.ReplaceStandby
	if getsCertificate && member.Config.Certs != filepath.Join(member.Config.Data, "certs") {
		return refuse("reset_settings", "a new certificate cannot be stored in %s; the settings have to be reset", member.Config.Certs)
	}

	switch {
	case p.Role == api.ApplianceStandby && role == roleProvider:
		return createCluster(s, member)
	case p.Role == api.ApplianceStandby:
		return a.joinOwnNode(ctx, p, s, member)
	case p.token == nil && member.Identity == nil:
		return errNoToken
	case p.token == nil:
		return nil
	case role == roleGateway:
		s.setKey(role, "providers", sequence(p.token.Addresses...))
	}

	return a.join(ctx, p, member, role, *p.token)
}

// createCluster makes a node the first of a new cluster, unless it belongs to one. Its certificates
// appear atomically.
func createCluster(s *Settings, node setup.Member) error {
	dir := node.Config.Certs
	hasRun := exists(node.Config.Data, "provider")
	if node.Identity == nil && hasRun {
		return refuse("data_disk", "this disk has the data of a node, but not its certificate; keep its settings, or choose an empty disk")
	}

	if node.Identity == nil {
		part := dir + ".new"
		if err := errors.Join(os.RemoveAll(part), os.RemoveAll(dir)); err != nil { // a failed join leaves an unused key
			return err
		}
		if _, err := certs.InitCluster(part, node.Config.Name, time.Now()); err != nil {
			return err
		}
		if err := durable.Rename(part, dir); err != nil {
			return err
		}
	}

	members, err := certs.Members(dir)
	if len(members) == 0 && node.Config.Join == "" { // otherwise it has joined a cluster
		s.setKey(roleProvider, "bootstrap", &yaml.Node{Kind: yaml.ScalarNode, Value: "true"})
	}
	return err
}

// joinOwnNode joins the gateway of a standby site to the node beside it, which is running.
func (a *Activation) joinOwnNode(ctx context.Context, p *Plan, s *Settings, gateway setup.Member) error {
	node, err := a.Machine.member(s, roleProvider)
	if err != nil {
		return err
	}

	local := node.Config.Listen // the advertised address may be that of a router, which does not forward from inside
	if _, port, _ := net.SplitHostPort(local); config.Wildcard(local) {
		local = net.JoinHostPort("127.0.0.1", port)
	}

	s.setKey(roleGateway, "providers", sequence(local))
	if gateway.Identity != nil && gateway.Identity.Identity.Cluster == node.Identity.Identity.Cluster {
		return nil
	}

	created, err := setup.GatewayToken(ctx, node.Config.Data, "")
	if err != nil {
		return err
	}

	token, err := enroll.Parse(created.Token)
	if err != nil {
		return err
	}

	token.Addresses = []string{local}
	return a.join(ctx, p, gateway, roleGateway, token)
}

// join replaces the advice in its errors, which is meant for a shell.
func (a *Activation) join(ctx context.Context, p *Plan, member setup.Member, role string, token enroll.Token) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()

	err := member.Join(ctx, a.Join, token, p.ReplaceStandby && role == roleGateway)
	switch {
	case errors.Is(err, setup.ErrOtherCluster) && role == roleGateway:
		return refuse("replace_standby", "the gateway on this data disk belongs to another standby site; "+
			"if that site is lost or not needed, choose to replace it")
	case errors.Is(err, setup.ErrOtherCluster):
		return refuse("data_disk", "the node on this data disk belongs to another cluster; attach an empty disk, and choose that one")
	case errors.Is(err, enroll.ErrRefused):
		return api.Advise(refuse("join_token", "%v", err), "%s", tokenAdvice)
	case errors.Is(err, enroll.ErrAuthority):
		return api.Advise(refuse("join_token", "%v", err), "check that the token is from this standby site, and that both clocks are right")
	case errors.Is(err, api.ErrUnavailable):
		return api.Advise(refuse("join_token", "%v", err), "check that the standby site is running, and that no firewall blocks its port")
	}

	return err
}

// WebDir returns the directory for the certificate of the set-up page. If a role has a certificate,
// it is copied there.
func (m *Machine) WebDir() string {
	roles := Roles
	if s, err := m.currentSettings(); err == nil {
		roles = slices.Concat(s.startOrder(), roles)
	}

	dir := filepath.Join(m.Root, "run/weir/web")
	for _, role := range roles {
		existing := filepath.Join(m.DataDir(role), "web")
		if certs.CheckWeb(existing) == nil && copyWebCertificate(existing, dir) == nil {
			break
		}
	}

	return dir
}

// adoptWebCertificate gives the certificate in dir to a role that has none.
func (m *Machine) adoptWebCertificate(dir, role string) error {
	to := filepath.Join(m.DataDir(role), "web")
	if cert, _ := certs.WebFiles(to); exists(cert) {
		return nil
	}
	return copyWebCertificate(dir, to)
}

func copyWebCertificate(from, to string) error {
	if err := (durable.Files{}).MkdirAll(to); err != nil {
		return err
	}

	cert, key := certs.WebFiles(from)
	for _, path := range []string{key, cert} { // the certificate marks the pair as complete
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := durable.Replace(filepath.Join(to, filepath.Base(path)), content); err != nil {
			return err
		}
	}

	return nil
}

// ownIdentityFiles gives the files that a set-up writes for a role to the user that runs it.
func (m *Machine) ownIdentityFiles(role string) error {
	dir := m.DataDir(role)
	if !exists(dir) {
		return nil
	}
	err := m.Own(dir)
	for _, name := range []string{"web", "certs", "members"} {
		if exists(dir, name) {
			ownErr := m.chownAll(filepath.Join(dir, name))
			err = errors.Join(err, ownErr)
		}
	}
	return err
}
