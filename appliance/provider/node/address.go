package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable"
)

// byNameFile marks the data directory of a node that has advertised the DNS name in listen from its
// first start.
const byNameFile = "advertises-name"

// address returns the node's announcedAddress, and warns if it is unlikely to work as intended.
func (s *Node) address(ctx context.Context) (string, error) {
	if err := s.proc.Config.LoopbackNames(ctx); err != nil {
		s.proc.Event("warning", "address.loopback", err.Error())
	}
	return announcedAddress(s.proc.Config, func(text string) { s.proc.Event("warning", "address.numeric", text) })
}

// announcedAddress returns the address that a node announces, or "" for the IP address of its
// listener. A DNS name in listen stays a name. A node that its peers already know by an IP address
// keeps that address, because they may be unable to resolve the name.
func announcedAddress(cfg config.Config, warn func(string)) (string, error) {
	if cfg.Advertise != "" || !config.HasHostName(cfg.Listen) || strings.HasSuffix(cfg.Listen, ":0") {
		return Advertised(cfg), nil
	}

	marker := filepath.Join(cfg.Data, byNameFile)
	byName, err1 := daemon.Exists(marker)
	used, err2 := daemon.Exists(filepath.Join(cfg.Data, "provider"))
	switch err := errors.Join(err1, err2); {
	case err != nil || byName:
		return cfg.Listen, err
	case !used:
		return cfg.Listen, durable.Replace(marker, nil)
	}

	warn(fmt.Sprintf("the cluster knows this node by its IP address, and will not follow a change in DNS; "+
		"if all nodes and gateways can resolve the name, set advertise: %s", cfg.Listen))
	return "", nil
}
