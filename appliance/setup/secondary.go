package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/target/shell"
)

// IsPairToken reports whether a token comes from weir pair init.
func IsPairToken(token string) bool { return link.IsToken(token) }

// pairDir returns the directory of the gateway's own state in a pair.
func (p *planner) pairDir() string { return p.PairDir(p.gateway.role.Data()) }

// joinPair plans the steps that make the gateway the secondary of a pair, with the primary's
// settings and hooks. It keeps those that this computer has.
func (p *planner) joinPair(ctx context.Context, text string) error {
	token, err := link.ParseToken(text)
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	g := p.gateway
	joined := pair.HasJoined(p.pairDir(), token)
	hasData := g.identity != nil || pair.HasState(p.pairDir())
	switch {
	case p.ReplaceStandby:
		return api.Advise(fmt.Errorf("%w: --replace-standby needs the token of the new standby host", api.ErrInvalid), "%s", tokenAdvice)
	case hasData && !joined:
		return notEmpty(g.role)
	}

	// The token ends when the gateways first connect, which they do only after a complete set-up.
	shared, err := pair.FetchSettings(ctx, p.pairDir(), token)
	switch {
	case err != nil && joined && g.exists:
		return nil
	case err != nil:
		return err
	case g.identity != nil: // this is a new token, for the replacement of this gateway
		return notEmpty(g.role)
	}

	p.installHooks(shared.Hooks) // in a routed network, the join needs one of them
	if !joined {
		p.add(func(ctx context.Context) error {
			warning, err := p.JoinPair(ctx, g.role.Data(), text, p.Link)
			if warning != "" {
				p.Warn(warning)
			}
			return err
		}, "Join the gateway at %s as its secondary, for the service address %s.", token.Primary.Addr(), token.Address)
	}

	p.installFiles(shared.Files)
	return p.inherit(shared.Config, token.Address)
}

func notEmpty(gateway service.Role) error {
	return api.WithAdvice(fmt.Errorf("%w: the gateway of this computer has data of its own, which a secondary would lose; nothing was changed", api.ErrConflict),
		api.Step("if this is the right computer, stop the service, move "+gateway.Data()+" away, and repeat the command. To stop the service",
			shell.Join("systemctl", "stop", gateway.Unit())))
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func (p *planner) installHooks(hooks map[string][]byte) {
	for _, name := range slices.Sorted(maps.Keys(hooks)) {
		path := filepath.Join(p.gateway.role.Data(), "hooks", name)
		if !filepath.IsLocal(name) || !isMissing(path) {
			continue
		}

		p.add(func(context.Context) error {
			defer p.ActAsOwner(path)()
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			return service.WriteFile(path, 0o700, hooks[name])
		}, "Copy the hook %s from the primary.", path)
	}
}

// installFiles writes only into the directory of the configuration.
func (p *planner) installFiles(files map[string][]byte) {
	dir := filepath.Dir(p.gateway.role.ConfigFile())
	for _, path := range slices.Sorted(maps.Keys(files)) {
		name, inside := strings.CutPrefix(path, dir+"/")
		if !inside || !filepath.IsLocal(name) || !isMissing(path) {
			continue
		}

		p.add(func(context.Context) error {
			if err := service.WriteFile(path, 0o600, files[path]); err != nil {
				return err
			}
			return service.Own(path)
		}, "Copy %s from the primary.", path)
	}
}

// inherit adds the keys of the primary's configuration that the gateway's own file lacks.
func (p *planner) inherit(text []byte, serviceAddress netip.Prefix) error {
	g := p.gateway
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return fmt.Errorf("%w: the primary's settings: %w", api.ErrConflict, err)
	}
	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return fmt.Errorf("%w: the primary has sent no settings", api.ErrConflict)
	}

	for entry := range slices.Chunk(document.Content[0].Content, 2) {
		key, value := entry[0].Value, entry[1]
		if g.has(key) {
			continue
		}

		switch key {
		case "nbd", "iscsi":
			value = scalar(ownListeners(value.Value, serviceAddress))
		case "admin":
			value = scalar(p.ownAdminAddress(ownListeners(value.Value, serviceAddress)))
		}
		if value.Kind != yaml.ScalarNode {
			value.Style = yaml.FlowStyle // the list of changes has one line for each
		}
		g.set(key, value)
	}

	if _, err := g.encode(); err != nil {
		return api.Advise(fmt.Errorf("%w: the primary's settings: %w", api.ErrConflict, err), "nothing was changed; install the primary's release here")
	}

	g.exists = true // so that the defaults for a new gateway do not replace these settings
	return nil
}

// ownAdminAddress keeps the primary's admin port, unless it is reachable only locally. Another
// service of this computer may have that port.
func (p *planner) ownAdminAddress(address string) string {
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().IsLoopback() {
		return net.JoinHostPort(at.Addr().String(), p.unusedAdminPort(p.gateway))
	}
	return address
}

// ownListeners replaces the primary's own addresses in a list of listeners with this computer's.
func ownListeners(list string, serviceAddress netip.Prefix) string {
	var own []string
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		at, err := netip.ParseAddrPort(address)
		ip := at.Addr()
		validHere := ip.IsUnspecified() || ip.IsLoopback() || ip == serviceAddress.Addr()
		if err == nil && !validHere {
			address = netip.AddrPortFrom(addressIn(serviceAddress), at.Port()).String()
		}
		if !slices.Contains(own, address) {
			own = append(own, address)
		}
	}
	return strings.Join(own, ",")
}

// addressIn returns this computer's address in a network, or else that of loopback. A primary
// listens at the service address in either case.
func addressIn(network netip.Prefix) netip.Addr {
	all, _ := net.InterfaceAddrs() // the join reports an error
	for _, a := range all {
		if own, err := netip.ParsePrefix(a.String()); err == nil && network.Contains(own.Addr()) {
			return own.Addr()
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}
