package browser

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

// The page Pair leads from a single gateway to a pair, through a switch and a failure, and back.
//
//weir:full-only
func TestPairPage(t *testing.T) {
	need(t, "ip", "nft")
	testenv.NeedRoot(t, "create network namespaces")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	network := harness.InHub("gw2")
	if network == nil {
		hubtest.Rerun(t, ctx, weirBinary, "gw2")
		return
	}

	dir := t.TempDir()
	certs, config := filepath.Join(dir, "certs"), filepath.Join(dir, "gateway.yaml")
	if _, err := harness.Run(ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1"); err != nil {
		t.Fatal(err)
	}
	if err := os.Link(filepath.Join(certs, "ca", "ca.key"), filepath.Join(certs, "p1", "ca.key")); err != nil { // lets the node admit the gateway
		t.Fatal(err)
	}

	p1 := start(t, ctx, "p1", "provider", "--listen", harness.HubAddress+":8481", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap")
	token, err := p1.Client.CreateJoinToken(ctx, api.JoinTokenCreate{Role: "gateway", Name: "gw", Seconds: 3600})
	if err != nil {
		t.Fatal(err)
	}

	// The long timeout keeps a busy computer from causing takeovers.
	settings := "name: gw\ntoken_file: " + config + ".token\nvolumes: [web:16M]\npair: {timeout: 10s}\n"
	if err := errors.Join(os.WriteFile(config, []byte(settings), 0o600), os.WriteFile(config+".token", []byte(token.Token), 0o600)); err != nil {
		t.Fatal(err)
	}

	gw := start(t, ctx, "gw1", "gateway", "--config", config)
	if _, err := harness.Run(ctx, weirBinary, "wait", "--all", "--data", gw.Data); err != nil {
		t.Fatal(err)
	}

	play(t, ctx, "pair", map[string]any{
		"base":    "http://" + gw.Addresses.Admin,
		"setup":   setupURL(t, gw),
		"config":  config,
		"address": harness.SpareAddress + "/24",
		"second":  network.On("gw2", weirBinary, "--data", filepath.Join(dir, "gw2")),
	})
}
