package access

import (
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var web = ident.UUID{1, 2, 3}

// open returns a table in dir that waits at most wait for a writer to leave.
func open(t *testing.T, dir string, wait time.Duration) *Table {
	t.Helper()
	table, err := Open(durable.Files{}, dir, func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}
	table.leave = wait
	return table
}

// stranger returns a client that is not privileged. Those of nbdAt and initiatorAt are, so that they
// can attach a volume without rules.
func stranger(c Client) Client {
	c.Privileged = false
	return c
}

func atNode(c Client) Client {
	c.AtNode = true
	return c
}

func nbdAt(addr string, names ...string) Client {
	return Client{Protocol: NBD, Addr: netip.MustParseAddr(addr), Remote: addr + ":1", TLS: names, Privileged: true}
}

func atSocket(pid int) Client { return Client{Protocol: NBD, Process: pid, Remote: "unix:1"} }

func initiatorAt(addr, name, user string) Client {
	return Client{Protocol: ISCSI, Addr: netip.MustParseAddr(addr), Remote: addr + ":2", Initiator: name, User: user, Privileged: true}
}
