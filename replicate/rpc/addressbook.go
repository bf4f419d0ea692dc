package rpc

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	// addressBookKey is the request metadata key for the digest of the caller's address book, its
	// list of node addresses.
	addressBookKey = "weir-book"
	// nodesKey is the trailer key for the cluster's node addresses, as comma-separated HOST:PORT.
	// The trailer is sent to callers whose address book differs.
	nodesKey = "weir-nodes"

	addressBookMax       = 64 // maximum addresses in one reply
	fallbackAddressesMax = 16 // maximum addresses that a Client keeps besides the configured ones and the latest book
	addressSize          = 255
)

// digest returns a short hash of an ordered list of addresses.
func digest(addresses []string) string {
	h := xxh3.HashString(strings.Join(addresses, ","))
	return hex.EncodeToString([]byte{byte(h >> 24), byte(h >> 16), byte(h >> 8), byte(h)})
}

// SendAddressBook adds the cluster's node addresses to the reply's trailer if the caller's address
// book differs. The order of the addresses does not matter, and the slice is not retained. Outside
// a handler it does nothing.
func SendAddressBook(ctx context.Context, addresses func() []string) {
	known := metadata.ValueFromIncomingContext(ctx, addressBookKey)
	if len(known) == 0 {
		return
	}
	list := slices.Sorted(slices.Values(addresses()))
	if len(list) > 0 && len(list) <= addressBookMax && known[0] != digest(list) {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(nodesKey, strings.Join(list, ","))) // only fails outside of a handler
	}
}

// withAddressDigest returns ctx with the digest of the client's address book in the outgoing
// metadata.
func (c *Client) withAddressDigest(ctx context.Context) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return metadata.AppendToOutgoingContext(ctx, addressBookKey, c.mu.digest)
}

// updateAddressBook replaces the address book with the one in a reply's trailer, if there is one.
func (c *Client) updateAddressBook(trailer metadata.MD) {
	v := trailer.Get(nodesKey)
	if len(v) != 1 {
		return
	}
	c.SetAddressBook(strings.Split(v[0], ","))
}

// AddressBook returns the node addresses that the cluster reported last, or nil if it has reported
// none.
func (c *Client) AddressBook() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.mu.latest)
}

// SetAddressBook replaces the address book with a list obtained elsewhere, as if a reply had
// carried it. It ignores an invalid list.
func (c *Client) SetAddressBook(list []string) {
	if len(list) == 0 || len(list) > addressBookMax || slices.ContainsFunc(list, func(a string) bool { return a == "" || len(a) > addressSize }) {
		return
	}

	list = slices.Sorted(slices.Values(list))
	c.mu.Lock()
	defer c.mu.Unlock()

	if slices.Equal(list, c.mu.latest) {
		return
	}

	for _, a := range c.mu.latest {
		c.addFallbackLocked(a)
	}

	c.mu.latest, c.mu.digest = list, digest(list)
}

// addFallbackLocked adds a fallback address, which is tried when no other node answers. It drops
// the oldest if there are more than fallbackAddressesMax.
func (c *Client) addFallbackLocked(addr string) {
	if addr == "" || slices.Contains(c.mu.heard, addr) {
		return
	}
	if c.mu.heard = append(c.mu.heard, addr); len(c.mu.heard) > fallbackAddressesMax {
		gone := c.mu.heard[0]
		c.mu.heard = c.mu.heard[1:]
		for key, l := range c.mu.lanes {
			if key.addr == gone && !slices.Contains(c.addressesLocked(), gone) {
				delete(c.mu.lanes, key)
				_ = c.opt.Line.release(l) // calls in flight fail and are retried on another node
			}
		}
	}
}

// addressesLocked lists the known nodes without duplicates: the one that answered last, the address
// book, the configured addresses, and the fallback addresses.
func (c *Client) addressesLocked() []string {
	var list []string
	for _, a := range slices.Concat([]string{c.mu.preferred}, c.mu.latest, c.opt.Addresses, c.mu.heard) {
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}
