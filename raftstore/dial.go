package raftstore

import "github.com/weirstor/weir/replicate/rpc"

// DialAs returns a client of a node's cluster that has the node's identity, for a process that is a gateway too. The caller closes it.
func DialAs(n *Node) (*rpc.Client, error) {
	return rpc.Dial(rpc.ClientOptions{Addresses: []string{n.Address()}, TLS: n.opt.TLS})
}
