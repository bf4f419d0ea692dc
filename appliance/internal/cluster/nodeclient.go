package cluster

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/replicate/rpc"
)

// AsNode returns a client with the rights of this process's node, whose identity is l. In role all,
// c has only those of the gateway, so the result is a second client. That one does not poll, and has
// no cached status.
func (c *Client) AsNode(l *certs.Loaded) (*Client, error) {
	if c.proc.Role == api.RoleProvider {
		return c, nil
	}

	conn, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{c.LocalNode.Address()}, TLS: l.TLS()})
	if err != nil {
		return nil, err
	}
	c.proc.Closers.Add("the node's connection to the cluster", conn.Close)

	node := &Client{proc: c.proc, LocalNode: c.LocalNode, Conn: conn}
	node.Calls = rpc.NewProviderClient(conn)
	return node, nil
}
