package frontend

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/target/shell"
)

// admission enforces the access rules at the servers of a gateway or a provider node.
type admission struct {
	proc       *daemon.Process
	groups     *group.Set
	shared     *group.Shared // nil at a node without a gateway
	clones     Clones
	duplicates duplicateInitiators
	table      *access.Table
	refusals   refusalFilter

	ownerLookups *rate.Limiter
}

var (
	_ nbd.EndObserver   = (*access.Session)(nil)
	_ iscsi.EndObserver = (*access.Session)(nil)

	_ nbd.HangUpObserver   = (*access.Session)(nil)
	_ iscsi.HangUpObserver = (*access.Session)(nil)

	_ nbd.WriteObserver  = (*access.Session)(nil)
	_ iscsi.WriteClaimer = (*access.Session)(nil)
)

// nbdClient describes a client of the NBD server.
func nbdClient(p nbd.Peer) access.Client {
	c := access.Client{Protocol: access.NBD, Addr: addressOf(p.Addr), Process: p.Process, Remote: p.String()}
	if p.TLS != nil && len(p.TLS.VerifiedChains) > 0 {
		c.TLS = certificateNames(p.TLS.VerifiedChains[0][0])
	}
	return c
}

// certificateNames returns the distinct names in a certificate that access rules can match.
func certificateNames(c *x509.Certificate) []string {
	var names []string
	add := func(s string) {
		if s == "" {
			return
		}
		for _, n := range names {
			if n == s {
				return
			}
		}
		names = append(names, s)
	}

	add(c.Subject.CommonName)
	for _, n := range c.DNSNames {
		add(n)
	}

	for _, a := range c.IPAddresses {
		add(a.String())
	}

	for _, u := range c.URIs {
		add(u.String())
	}

	if len(names) == 0 {
		add("serial " + c.SerialNumber.String())
	}
	return names
}

// iscsiClient describes an initiator.
func iscsiClient(a iscsi.Attempt) access.Client {
	m := a.Machine
	return access.Client{
		Protocol:  access.ISCSI,
		Addr:      addressOf(m.Peer),
		Remote:    m.Peer.String(),
		Initiator: a.Initiator,
		Machine:   m.Alias,
		User:      a.User,
	}
}

func addressOf(a net.Addr) netip.Addr {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// authorize is called by the NBD server before it reveals an export.
func (g *admission) authorize(p nbd.Peer, e nbd.ExportInfo) (nbd.Access, error) {
	name, _ := targetname.ParseExport(e.Name)
	c := nbdClient(p)
	c.AtNode = g.isCloneOfNode(name)
	if rules := g.table.Rules(e.Owner); c.AtNode || rules.LocalOver(access.NBD) {
		c.Privileged = g.privilegedFor(name, p.Addr, p.Local)
	}
	ro, err := g.table.Check(e.Owner, name, c)
	return nbd.Access{ReadOnly: ro}, g.refused("nbd", name, c, err)
}

// attachNBD is called by the NBD server before a client's first request.
func (g *admission) attachNBD(ctx context.Context, a nbd.Attempt) (nbd.Attachment, error) {
	name, generation := targetname.ParseExport(a.Export.Name)
	c := nbdClient(a.Peer)
	c.AtNode = g.isCloneOfNode(name)
	c.Privileged = g.privilegedFor(name, a.Peer.Addr, a.Peer.Local)
	c.SocketOwner = g.socketOwner(name, a.Peer.Addr)
	c.Generation = generation
	c.Device = g.recordedDevice(name, a.Export.ID)

	p, err := g.attach(ctx, a.Export.Owner, name, c, a.Access.ReadOnly, a.Cut)
	if err != nil {
		return nil, g.refused("nbd", name, c, err)
	}

	if p.Reader != a.Access.ReadOnly { // the rules have changed since the export was shown
		p.Detach()
		return nil, nbd.Refuse("the access rules of volume %s have just changed: try again", name)
	}

	return p, nil
}

// recordedDevice returns access.Client.Device. A node keeps no record of hosts, and the unsent state
// of a volume has a new ID after each start.
func (g *admission) recordedDevice(name string, id ident.UUID) ident.UUID {
	if !g.proc.HasGateway() || strings.HasSuffix(name, "@"+api.UnsentPoint) {
		return ident.UUID{}
	}
	return id
}

// attach is access.Table.Attach, with the checks that depend on the state of a volume's group.
func (g *admission) attach(ctx context.Context, owner ident.UUID, name string, c access.Client, readOnly bool,
	cut func(error)) (*access.Session, error) {
	if !g.proc.HasGateway() {
		return g.table.Attach(ctx, owner, name, c, readOnly, cut)
	}

	if in, v, err := g.groups.LookUp(name); err == nil && !strings.Contains(name, "@") {
		if err := in.AwaitCluster(ctx, v); err != nil {
			return nil, err
		}
		c.Outdated = v.Handle().Outdated()
	}

	if err := g.shared.CloseNamesIfForced(); err != nil {
		return nil, &access.Refusal{Busy: true, Text: err.Error()}
	}
	return g.table.Attach(ctx, owner, name, c, readOnly, cut)
}

// AttachISCSI is called by the iSCSI target before a session begins.
func (s *Servers) AttachISCSI(a iscsi.Attempt) (iscsi.Attachment, error) {
	g := s.admission
	name := a.Target.Alias
	c := iscsiClient(a)
	c.Privileged = g.privilegedFor(name, a.Peer, a.Local)
	c.SocketOwner = g.socketOwner(name, a.Peer)
	c.Generation = a.Target.Generation
	c.Device = g.recordedDevice(name, a.Target.ID)

	p, err := g.attach(context.Background(), a.Target.Owner, name, c, g.clones.ReadOnly(name), func(error) { a.Cut() })
	var r *access.Refusal
	if errors.As(err, &r) && r.Busy {
		return nil, fmt.Errorf("%w: %w", iscsi.ErrBusy, g.refused("iscsi", name, c, err))
	}
	if err != nil {
		return nil, g.refused("iscsi", name, c, err)
	}
	if g.proc.HasGateway() {
		g.duplicates.check(g, p, a.Replaced)
	}
	return p, nil
}

// refused publishes an event for a refused client, and returns the error that the client receives.
func (g *admission) refused(frontend, volume string, c access.Client, err error) error {
	var r *access.Refusal
	if !errors.As(err, &r) {
		return err
	}
	reason := strings.ReplaceAll(r.Text, c.Remote, "") // each attempt comes from another port
	if !r.Repeated && g.refusals.first(frontend+volume+c.Addr.String()+c.Initiator+reason) {
		g.proc.Event("warning", "access.refused", c.String()+" was refused: "+r.Text)
	}
	return nbd.Refuse("%s", r.Text)
}

// deniedISCSI publishes an event for a login that the iSCSI target has refused by itself. The
// client has not authenticated, so the names that it sends do not make a refusal new.
func (g *admission) deniedISCSI(d iscsi.Denial) {
	if !g.refusals.first("denied " + d.Target.Alias + addressOf(d.Peer).String()) {
		return
	}
	text := fmt.Sprintf("initiator %q at %s was refused", d.Initiator, d.Peer)
	if volume, _, _ := strings.Cut(d.Target.Alias, "@"); volume != "" {
		text += api.Step(fmt.Sprintf(" at volume %s: %v; see", d.Target.Alias, d.Reason), "weir volume access show "+shell.Word(volume))
	} else {
		text += fmt.Sprintf(" in a discovery: %v", d.Reason)
	}
	g.proc.Event("warning", "access.refused", text)
}

// ForgetHosts implements admin.Access. It also works while the volume's group is closed.
func (s *Servers) ForgetHosts(_ context.Context, in api.ForgetHostsRequest) (out api.ForgottenHosts, err error) {
	if err := s.groups.Up(); err != nil {
		return out, err
	}

	g, v, unknown := s.groups.Volume(in.Volume)
	if unknown == nil {
		in.Volume = v.Name()
	}

	// A failback advises this call for the hosts that it waits for. They must not follow the volume
	// home with their caches.
	if unknown == nil && isHandingOver(g) {
		out.Hosts, err = s.admission.table.StopWaiting(v.ID().UUID, in.Host)
	} else {
		out.Hosts, err = s.admission.table.Forget(in.Volume, in.Host)
	}

	for _, h := range out.Hosts {
		s.proc.Event("warning", "session.forgotten", fmt.Sprintf("an operator has stated that %s no longer counts as attached to volume %s", h, h.Volume))
	}

	switch {
	case err != nil || len(out.Hosts) > 0:
		return out, err
	case errors.Is(unknown, api.ErrNotFound):
		return out, unknown
	case in.Host != "":
		return out, api.WithAdvice(fmt.Errorf("%w: disconnected host %q of volume %s", api.ErrNotFound, in.Host, in.Volume),
			api.Step("to see their names, run", "weir session list --disconnected"))
	}

	return out, nil
}

func isHandingOver(g *group.Group) bool {
	_, found := g.Gate.InProgress(gate.Cutover)
	return found
}

// DropSession implements admin.Access.
func (s *Servers) DropSession(ctx context.Context, id string) error {
	if err := s.proc.CheckStarted(); err != nil {
		return err
	}

	g := s.admission
	n, err := parseSession(id)
	if err != nil {
		return err
	}

	var who string
	for _, p := range g.table.Sessions() {
		if p.ID == n {
			who = p.Client.String() + " at volume " + p.Name
		}
	}

	there, err := g.table.Drop(ctx, n, errors.New("an operator has ended the session"))
	if !there {
		return api.WithAdvice(noSession(id), api.Step("to list the sessions, run", "weir session list"))
	}
	if err == nil {
		s.proc.Event("warning", "session.dropped", "session "+id+" was ended by an operator: "+who)
	}
	return err
}

const (
	refusalQuiet = time.Minute // how long the same refusal is not reported again
	refusalsMax  = 1024        // number of refusals that are remembered
)

// refusalFilter keeps clients that retry constantly from flooding the event log.
type refusalFilter struct {
	mu   sync.Mutex
	told map[string]time.Time
}

// first reports whether the refusal with the key what has not been reported recently.
func (r *refusalFilter) first(what string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.told == nil || len(r.told) >= refusalsMax {
		r.told = make(map[string]time.Time)
	}
	if t, ok := r.told[what]; ok && now.Sub(t) < refusalQuiet {
		return false
	}
	r.told[what] = now
	return true
}
