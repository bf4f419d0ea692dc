package appliance

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore"
)

// ownNodeOptions makes opt those of the provider node inside weir up. Without an address to listen at, only its own gateway finds it.
func ownNodeOptions(opt *raftstore.Options, cfg config.Config) error {
	members, _ := certs.Members(cfg.Data) // none were noted unless it has listened
	// Once others have joined, a node that has lost its folder must not found a second cluster.
	if opt.Bootstrap = len(members) <= 1; !opt.Bootstrap {
		opt.Join = members
	}
	if cfg.Listens() {
		return nil
	}
	if !opt.Bootstrap {
		return api.Advise(fmt.Errorf("%w: the provider in this folder is one node of a cluster (%s), and the others have to reach it", api.ErrInvalid,
			strings.Join(members, ", ")), "give --listen HOST:PORT as before; if node %s was removed, start weir gateway on this folder", localNode)
	}
	opt.Listen, opt.Advertise, opt.ReplicationFactor = "127.0.0.1:0", "", 1
	return nil
}

// awaitOwnNode waits until the node inside weir up works, unless that depends on others: hosts need their volumes without those too.
func awaitOwnNode(ctx context.Context, node *raftstore.Node) error {
	if !node.Alone() {
		return nil
	}
	if err := node.WaitReady(ctx); err != nil {
		return err
	}
	return node.ApplyReplicationFactor(ctx)
}

// madeByUp reports whether dir holds the certificates that weir up makes for itself.
func madeByUp(dir string) bool {
	own, _ := exists(filepath.Join(dir, localGateway))
	joined, _ := exists(filepath.Join(dir, "node.crt"))
	return own && !joined
}
