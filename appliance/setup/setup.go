package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/target/backoff"
)

// The default directories. They lie outside /var/lib/weir, which QEMU cannot enter.
const (
	DefaultScratch = "/var/lib/weir-scratch"
	DefaultStandby = config.DefaultStandby
)

const (
	cloneSocket = "/var/lib/weir-clones/nbd.sock"
	nodePort    = "8481"
	tokenLife   = time.Hour
	leaderWait  = time.Minute
)

// Options are the administrator's choices. An empty one keeps the current setting, or selects the
// default.
type Options struct {
	Name    string // of the gateway and the node; it cannot be changed later
	Scratch string
	Address string // HOST or HOST:PORT at which source hosts reach the node
	Standby string // directory for standby disks
	Console string // opens the admin ports to the network: the host name or address that browsers use, or AutoHost
	Link    string // IP or IP:PORT of a secondary's end of the mirror link

	NBD            bool // the gateway of a standby host also serves NBD
	ReplaceStandby bool // the standby host that the gateway has joined is lost, or is this computer

	// ActAsOwner makes the process the owner of a path until back is called.
	ActAsOwner func(path string) (back func())

	// InitCluster and Join store certificates in dir, as the owner of its nearest existing parent.
	InitCluster func(dir, name string) error
	Join        func(ctx context.Context, dir, token, name string, via []string) error

	// JoinPair makes the directory data that of a secondary, as the owner of its nearest existing
	// parent.
	JoinPair func(ctx context.Context, data, token, link string) (warning string, err error)
	// PairDir returns the directory in which the gateway of a data directory keeps its state in a
	// pair.
	PairDir func(data string) string
	// Warn shows a problem that does not stop the set-up.
	Warn func(text string)
	// Progress shows the progress of a long change until done is called.
	Progress func() (report func(api.Progress), done func())
}

// Change is one step of a set-up. Steps must be applied in order.
type Change struct {
	Text  string
	Apply func(context.Context) error
}

// Source returns the changes that make this computer a source host. With the token of a pair, its
// gateway becomes the secondary. The token may be empty if the gateway has already joined.
func Source(ctx context.Context, o Options, token string) ([]Change, error) {
	p, err := newPlanner(ctx, o, sourceHost)
	if err != nil {
		return nil, err
	}

	var via []string
	if o.Address != "" {
		via = []string{withPort(o.Address)}
		p.gateway.set("providers", list(via...))
	}

	// Joining comes first, so that a refused token leaves nothing to undo.
	if IsPairToken(token) {
		err = p.joinPair(ctx, token)
	} else {
		err = p.joinCluster(ctx, token, via)
	}
	if err != nil {
		return nil, err
	}

	p.linkSource(sourceHost)
	p.libvirtAccess()
	if err := p.configureGateway(sourceHost); err != nil {
		return nil, err
	}
	if err := p.allowSockets(); err != nil {
		return nil, err
	}
	if err := p.start(ctx, p.gateway); err != nil {
		return nil, err
	}
	return p.changes, nil
}

// joinCluster plans the step that gives the gateway its certificate.
func (p *planner) joinCluster(ctx context.Context, token string, via []string) error {
	g := p.gateway
	if p.Link != "" {
		return fmt.Errorf("%w: --link needs a token from weir pair init", api.ErrInvalid)
	}

	newSecondary := g.identity == nil && pair.IsMember(p.pairDir())
	if newSecondary && token == "" {
		return nil
	}
	if newSecondary {
		return api.Advise(fmt.Errorf("%w: this gateway is the secondary of a pair, and gets its certificate from the primary", api.ErrConflict),
			"nothing was changed; repeat the command with the token of the pair, or without a token")
	}

	if err := p.checkToken(token); err != nil {
		return err
	}
	if g.identity == nil {
		p.add(func(ctx context.Context) error { return p.join(ctx, token, via) }, "Join the cluster as gateway %s.", p.Name)
	} else if p.ReplaceStandby {
		return p.replaceStandby(ctx, token, via)
	}
	return nil
}

var tokenAdvice = api.Step("to get the line for a source host, run on the standby host", "weir setup standby")

func (p *planner) checkToken(token string) error {
	gateway := p.gateway
	if token == "" && gateway.identity != nil {
		return nil
	}

	t, err := enroll.Parse(token)
	switch {
	case token == "":
		return api.Advise(fmt.Errorf("%w: this computer is not a source host yet, so it needs a token", api.ErrInvalid), "%s", tokenAdvice)
	case err != nil:
		return api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "%s", tokenAdvice)
	case t.Role != string(certs.Gateway):
		return api.Advise(fmt.Errorf("%w: the token is for the role %s, and not for a gateway", api.ErrInvalid, t.Role), "%s", tokenAdvice)
	case p.node.exists && p.node.identity != nil && p.node.belongsTo(t):
		return api.Advise(fmt.Errorf("%w: this computer runs a provider node of the token's cluster, so the copies of its data would be lost together with it", api.ErrConflict),
			"%s", api.Step("to get a token of the other site, run on a host there", "weir setup standby"))
	case gateway.identity != nil && !gateway.belongsTo(t) && !p.ReplaceStandby:
		return api.Advise(otherCluster(gateway), "if its standby host is lost, repeat the command with --replace-standby, which keeps the protections and settings")
	}

	return nil
}

func otherCluster(gateway *settings) error {
	return fmt.Errorf("%w: the gateway of this computer belongs to another cluster, %s; nothing was changed", api.ErrConflict, gateway.identity.Identity.Cluster)
}

// Standby returns the changes that make this computer a standby host.
func Standby(ctx context.Context, o Options) ([]Change, error) {
	p, err := newPlanner(ctx, o, standbyHost)
	if err != nil {
		return nil, err
	}
	if err := p.checkNotRetired(); err != nil {
		return nil, err
	}

	node, gateway := p.node, p.gateway
	if gateway.identity != nil && !sameCluster(node, gateway) && !p.rejoins {
		return nil, api.Advise(otherCluster(gateway), "if that cluster and the gateway's data are no longer needed, stop the service, move %s and %s away, and repeat the command",
			gateway.role.Data(), gateway.role.ConfigFile())
	}

	p.oldDisks = oldDisks()
	p.linkSource(standbyHost)
	p.libvirtAccess()
	if err := p.configureNode(); err != nil {
		return nil, err
	}

	local := node.Listen // the advertised address may be that of a router, which does not forward from inside
	if _, port, _ := net.SplitHostPort(local); config.Wildcard(local) {
		local = net.JoinHostPort("127.0.0.1", port)
	}
	if !gateway.exists {
		gateway.set("providers", list(local))
	}
	if err := p.configureGateway(standbyHost); err != nil {
		return nil, err
	}

	if node.identity == nil {
		if entries, _ := os.ReadDir(node.role.Data()); !node.Bootstrap || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "provider" }) {
			return nil, api.Advise(fmt.Errorf("%w: the node of this computer is meant for an existing cluster, but has no certificate in %s", api.ErrConflict, node.certs()),
				"restore the certificate or join that cluster, and repeat the command")
		}
		p.add(func(context.Context) error { return o.InitCluster(node.certs(), p.Name) }, "Create a cluster with the node %s.", p.Name)
	}

	if err := p.allowSockets(); err != nil {
		return nil, err
	}
	if err := p.start(ctx, node); err != nil {
		return nil, err
	}

	// The first set-up may have been interrupted before its gateway had joined.
	awaitsJoin := gateway.exists && (gateway.identity == nil || p.rejoins)
	if node.identity == nil || (node.Bootstrap && awaitsJoin) {
		p.setStandbyDirectory()
		p.seedOldDisks()
	}

	if gateway.identity == nil {
		p.add(func(ctx context.Context) error {
			t, err := GatewayToken(ctx, service.Provider.Data(), "")
			if err != nil {
				return err
			}
			return o.Join(ctx, gateway.certs(), t.Token, p.Name, []string{local})
		}, "Join it as gateway %s, which serves volumes and protects machines after a failover.", p.Name)
	}

	if p.rejoins {
		if err := p.rejoin(local); err != nil {
			return nil, err
		}
	}

	err = p.start(ctx, gateway)
	p.joinSite(ctx)
	return p.changes, err
}

// SourceToken returns a token with which any number of source hosts can join the cluster of this
// standby host, and the addresses to which they connect.
func SourceToken(ctx context.Context) (api.JoinToken, []string, error) {
	t, err := GatewayToken(ctx, service.Provider.Data(), enroll.NewGateways)
	if err != nil {
		return t, nil, err
	}
	parsed, err := enroll.Parse(t.Token)
	return t, parsed.Addresses, err
}

// GatewayToken asks the node that runs in data for a join token. name may be empty, or
// enroll.NewGateways.
func GatewayToken(ctx context.Context, data, name string) (t api.JoinToken, err error) {
	err = atNode(ctx, data, func(ctx context.Context, node *client.Client) error {
		t, err = node.CreateJoinToken(ctx, api.JoinTokenCreate{
			Role:    string(certs.Gateway),
			Name:    name,
			Seconds: int64(tokenLife.Seconds()),
		})
		return err
	})
	return t, err
}

// atNode repeats a call while this host's node, which may have just started, has no leader.
func atNode(ctx context.Context, data string, call func(context.Context, *client.Client) error) error {
	node, err := client.New(client.Options{Data: data})
	if err != nil {
		return err
	}
	defer node.Close()

	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()

	for {
		if err := call(ctx, node); !errors.Is(err, api.ErrUnavailable) || backoff.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

func (p *planner) configureGateway(role hostRole) error {
	g := p.gateway
	if err := p.configureFrontends(role); err != nil {
		return err
	}
	if err := p.configureAdmin(g); err != nil {
		return err
	}
	if err := p.configureScratch(); err != nil {
		return err
	}

	p.allowAllDisks()
	return p.save(g)
}

func (p *planner) configureScratch() error {
	g := p.gateway
	if p.volumesOnly && p.Scratch != "" {
		return api.Advise(fmt.Errorf("%w: only VMs need a scratch directory, and libvirt is not installed", api.ErrInvalid),
			"nothing was changed; leave out --scratch, or install libvirt")
	}

	if p.volumesOnly {
		return nil
	}

	standard := DefaultScratch
	if g.role == service.SecondGateway {
		standard += "2"
	}

	scratch := filepath.Clean(cmp.Or(p.Scratch, g.Scratch, standard))
	if scratch == p.otherGateway.Scratch {
		return api.Advise(fmt.Errorf("%w: %s is the scratch directory of %s", api.ErrInvalid, scratch, p.otherGateway.role.Unit()), "nothing was changed; give another one with --scratch")
	}

	if scratch != g.Scratch && scratch != standard {
		if err := checkNewDirectory("--scratch", scratch); err != nil {
			return err
		}
	}

	g.set("scratch", scalar(scratch))
	p.directory(scratch, service.Account{UID: p.qemu.UID, GID: p.user.GID}, os.ModeSetgid|0o770, "scratch space")
	p.sockets = append(p.sockets, filepath.Join(scratch, "*.sock"))
	return nil
}

func (p *planner) configureNode() error {
	n := p.node
	if n.exists && (n.DiskPlaces == nil || n.AllowsDisksAnywhere()) {
		return api.Advise(fmt.Errorf("%w: the node's sandbox must name the places of its standby disks, and its settings do not list them", api.ErrConflict),
			"list the directories and devices of its standby disks as disk_places in %s, and repeat the command", n.role.ConfigFile())
	}

	if err := p.configureAdmin(n); err != nil {
		return err
	}

	address := p.Address
	if !n.exists {
		n.set("listen", scalar(":"+nodePort))
		if members, _ := certs.Members(n.certs()); len(members) == 0 { // otherwise it has joined a cluster
			n.set("bootstrap", boolean(true))
		}
		if address = cmp.Or(address, config.OwnAddress()); address == "" {
			return api.Advise(fmt.Errorf("%w: this computer has no obvious address", api.ErrInvalid), "give the one at which the source hosts reach it with --address")
		}
	}

	if address != "" {
		n.set("advertise", scalar(withPort(address)))
	}
	if len(n.Hypervisors) == 0 && !p.volumesOnly {
		n.set("hypervisors", mapping(p.Name, mapping("libvirt", scalar(virt.SystemURI))))
	}

	p.serveClonesOverISCSI()
	writable, err := p.standbyDirectories()
	if err != nil {
		return err
	}

	var lines []string
	if !p.volumesOnly {
		writable = append(writable, p.serveClones()...)
		p.platformDirectories()
	}
	if !p.volumesOnly || len(p.oldDisks) > 0 {
		lines = slices.Clone(overridePermissions)
	}
	if len(p.oldDisks) > 0 { // the gateway could adopt disks anywhere
		lines = append(lines, "ProtectHome=read-only")
	}

	for _, dir := range writable {
		lines = append(lines, fmt.Sprintf("ReadWritePaths=%q", "-"+dir))
	}

	p.dropIn(n, "lets the node write standby disks", lines)
	return p.save(n)
}

// serveClones lets the node serve clones to QEMU, unless it has an address of the administrator's
// choice. It returns the directories to which the node must write for that.
func (p *planner) serveClones() []string {
	if p.node.ServeNBD != config.Off && p.node.ServeNBD != "unix:"+cloneSocket {
		return nil
	}
	dir := filepath.Dir(cloneSocket)
	p.node.set("serve_nbd", scalar("unix:"+cloneSocket))
	p.directory(dir, service.Account{UID: p.user.UID, GID: p.qemu.GID}, os.ModeSetgid|0o750, "the socket through which QEMU reads clones")
	p.sockets = append(p.sockets, cloneSocket)
	return []string{dir}
}

// standbyDirectories adds the chosen directory to the node's disk_places, and returns all
// directories among them.
func (p *planner) standbyDirectories() ([]string, error) {
	places := slices.DeleteFunc(slices.Clone(p.node.DiskPlaces), func(place string) bool { return place == config.Off })
	dirs, added := p.node.StandbyDirectories(), ""
	if chosen := filepath.Clean(cmp.Or(p.Standby, DefaultStandby)); (p.Standby != "" || len(places) == 0) && !slices.Contains(dirs, chosen) {
		if err := checkNewDirectory("--standby", chosen); err != nil {
			return nil, err
		}
		dirs, added = append(dirs, chosen), chosen
		p.node.set("disk_places", list(append(places, chosen)...))
	}

	for _, dir := range dirs {
		// Any other directory is the administrator's. If it is missing, its file system may not be
		// mounted.
		if owner, _, err := ownerOf(dir); dir == added || dir == DefaultStandby || err == nil && owner == p.user {
			p.directory(dir, p.user, 0o711, "standby disks")
		}
	}

	return dirs, nil
}
