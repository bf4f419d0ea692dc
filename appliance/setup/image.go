package setup

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore/enroll"
)

// ErrOtherCluster means that a gateway or node has a certificate from another cluster than that of
// the token.
var ErrOtherCluster = errors.New("it belongs to another cluster")

// Member is a stopped gateway or node of the appliance image.
type Member struct {
	Config   config.Config // with Name, Data and Certs
	Identity *certs.Loaded // nil until it has a certificate
}

// JoinFunc exchanges a token for certificates, and stores them in dir.
type JoinFunc func(ctx context.Context, dir, token, name string, via []string) error

// Join makes m a member of the token's cluster. If it is one already, the token is not used, so it
// may be used up or expired. With replace, a gateway gives up a cluster that does not answer. The
// caller must correct the owner of the new files.
func (m Member) Join(ctx context.Context, join JoinFunc, t enroll.Token, replace bool) error {
	g := &settings{Config: m.Config, identity: m.Identity}
	keepUser := func(string) func() { return func() {} }
	p := &planner{Options: Options{Name: g.Name, Join: join, ActAsOwner: keepUser}, gateway: g}
	switch {
	case g.identity == nil:
		return p.join(ctx, t.String(), nil)
	case g.belongsTo(t):
		return nil
	case !replace:
		return ErrOtherCluster
	}

	if address := g.firstAnswering(ctx, g.knownNodes(g.Data)); address != "" {
		return fmt.Errorf("%w: the previous standby site is not lost: it answers at %s; to give it up, shut it down first", api.ErrConflict, address)
	}
	if err := p.joinBeside(ctx, t.String(), t, nil); err != nil {
		return err
	}
	if err := g.exchangeCerts(t); err != nil {
		return err
	}
	return g.saveNodes(g.Data, t.Addresses)
}

// PrepareSite puts a gateway into the site of the node that runs in data.
func PrepareSite(ctx context.Context, data, nodeName, gatewayName string) error {
	return atNode(ctx, data, func(ctx context.Context, node *client.Client) error {
		return addToSite(ctx, node, nodeName, gatewayName)
	})
}
