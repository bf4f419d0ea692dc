package config

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// resolveTimeout limits how long a check waits for DNS.
const resolveTimeout = 2 * time.Second

// HasHostName reports whether the host in HOST:PORT is a DNS name other than localhost.
func HasHostName(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	_, notIP := netip.ParseAddr(host)
	return err == nil && notIP != nil && host != "" && !strings.EqualFold(host, "localhost")
}

// LoopbackNames returns an error that lists the addresses of a node whose DNS name resolves to a
// loopback address. Debian's installer gives the computer's own name the address 127.0.1.1.
func (c *Config) LoopbackNames(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	return c.loopbackNames(func(host string) []netip.Addr {
		ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name fails where it is used
		return ips
	})
}

func (c *Config) loopbackNames(resolve func(host string) []netip.Addr) error {
	check := func(key, addr, effect string) error {
		if !HasHostName(addr) {
			return nil
		}
		host, _, _ := net.SplitHostPort(addr)
		ips := resolve(host)
		i := slices.IndexFunc(ips, netip.Addr.IsLoopback)
		if i < 0 {
			return nil
		}
		return in(fmt.Errorf("%s: %s resolves to the loopback address %s on this computer, %s", key, host, ips[i].Unmap(), effect), key)
	}

	found := check("listen", c.Listen, "so other computers cannot reach the node; correct /etc/hosts, or listen on 0.0.0.0 and put the name in advertise")
	if found == nil && !Wildcard(c.Listen) { // a node that listens everywhere is reachable under its name anyway
		found = check("advertise", c.Advertise, "where the node may not be listening; correct /etc/hosts")
	}
	return c.source.locate(found, "", 0)
}
