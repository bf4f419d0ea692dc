package doctor

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/intercept/durable"
)

// primary admits every applicant to its pair, and names one provider node.
type primary struct {
	link.Member
	secret, node string
}

func (p primary) JoinSecret(link.ID) string { return p.secret }

func (p primary) Admit(link.ID, link.Applicant) (link.Welcome, *link.Refusal) {
	return link.Welcome{Name: "gw1", Providers: []string{p.node}}, nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func pairDir(c config.Config) string { return filepath.Join(c.Data, "pair") }

// joinPair makes the empty data directory of c the secondary of a pair whose provider is node.
func joinPair(t *testing.T, c config.Config, node string) {
	l, p := listenOnLoopback(t), primary{secret: strings.Repeat("s", link.SecretBytesMin), node: node}
	served := make(chan error)
	go func() { served <- link.Serve(t.Context(), l, link.NewKey(), 0, p) }()
	t.Cleanup(func() { check(t, <-served) })

	opt := pair.Options{
		Data:        c.Data,
		Dir:         pairDir(c),
		AddressHook: func(netip.Prefix) func(context.Context, bool) error { return nil },
	}

	token := link.Token{Primary: netip.MustParseAddrPort(l.Addr().String()), Address: netip.MustParsePrefix("127.0.0.50/8"), Secret: p.secret}
	_, err := pair.Join(t.Context(), opt, token, "")
	check(t, err)
}

// weir setup checks a secondary during its first resync, which gives each file its size before its
// content.
func TestProviderOfASecondaryDuringItsFirstResync(t *testing.T) {
	node, c := listenOnLoopback(t), config.Config{Data: t.TempDir()}
	joinPair(t, c, node.Addr().String())

	expect := func(level, text string) {
		t.Helper()
		var r report
		r.providers(t.Context(), c, pairDir(c))
		if got := worst(t, r.findings, "ports", text); got != level {
			t.Errorf("the level is %q, want %q", got, level)
		}
	}

	expect(OK, node.Addr().String())

	dir := filepath.Join(c.Data, "certs")
	check(t, os.Mkdir(dir, 0o700))
	check(t, certs.SaveMembers(durable.Files{}, dir, []string{strings.Repeat("\x00", 14)}))
	expect(OK, node.Addr().String())

	check(t, node.Close())
	expect(Error, node.Addr().String())
}

// A gateway saves the addresses of nodes that have joined the cluster after it.
func TestProviderThatAGatewayHasLearned(t *testing.T) {
	node, c := listenOnLoopback(t), config.Config{Data: t.TempDir()}
	check(t, certs.SaveMembers(durable.Files{}, c.Data, []string{node.Addr().String()}))

	var r report
	r.providers(t.Context(), c, pairDir(c))
	if got := worst(t, r.findings, "ports", node.Addr().String()); got != OK {
		t.Errorf("the level is %q", got)
	}
}

func TestUnreadableListOfNodes(t *testing.T) {
	c := config.Config{Data: filepath.Join(t.TempDir(), "file")}
	check(t, os.WriteFile(c.Data, nil, 0o600))

	var r report
	r.providers(t.Context(), c, pairDir(c))
	if got := worst(t, r.findings, "ports", "cannot be read"); got != Error {
		t.Errorf("the level is %q", got)
	}
}
