package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/witness"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/replicate/dial"
)

// SandboxFlag is the flag of weir doctor that prints the result of ExamineInSandbox as JSON.
const SandboxFlag = "in-sandbox"

// ExamineServices checks the computer, and each configured service as its user and in its sandbox.
// It needs root.
func ExamineServices(ctx context.Context, peers []string) []Finding {
	var r report
	r.kernel()
	r.clock()

	for _, p := range peers {
		r.peer(ctx, p)
	}

	all := r.sorted()
	for _, role := range service.Configured() {
		for _, f := range examineService(ctx, role) {
			f.Service = role.Unit()
			all = append(all, f)
		}
	}

	return all
}

func examineService(ctx context.Context, role service.Role) []Finding {
	var r report
	switch unit := role.Unit(); {
	case !role.Active(ctx):
		r.add("service", Error, api.Step("to see why", "systemctl status "+unit), "%s is not running", unit)
	case !role.Enabled(ctx):
		r.add("service", Warning, "systemctl enable "+unit, "%s does not start at boot", unit)
	default:
		r.add("service", OK, "", "%s is running, and starts at boot", unit)
	}

	var inside []Finding
	out, err := role.RunInSandbox(ctx, "doctor", "--"+SandboxFlag, string(role))
	parseErr := json.Unmarshal(out, &inside)
	if err = cmp.Or(err, parseErr); err != nil {
		r.add("service", Error, "", "the remaining checks could not run: %v", err)
	}
	return append(r.sorted(), inside...)
}

// ExamineInSandbox runs the checks whose results depend on the user and the sandbox of a service.
// pairDir is where a gateway keeps its own state in a pair.
func ExamineInSandbox(ctx context.Context, role service.Role, pairDir string) []Finding {
	var r report
	c := config.Default()
	if err := c.ReadFile(role.ConfigFile()); err != nil {
		r.add("service", Error, "correct the file", "%v", err)
		return r.findings
	}

	c.Data = role.Data()
	if role == service.Provider {
		c.NBD, c.ISCSI = c.ServeNBD, c.ServeISCSI
	} else if role.IsGateway() || !c.Listens() {
		c.Listen = config.Off
	}

	r.limits()
	r.ports(c)
	if role.IsGateway() {
		r.providers(ctx, c, pairDir)
	}

	r.access(ctx, c)
	r.bucket(ctx, c)
	r.dataDirectory(ctx, c)
	r.virtualization(ctx, c)
	return r.sorted()
}

// providers checks that a gateway can connect to at least one node. Until its first resync has
// ended, the secondary of a pair knows only the addresses from its join.
func (r *report) providers(ctx context.Context, c config.Config, pairDir string) {
	given := slices.Concat(c.Providers, pair.JoinedProviders(pairDir))

	addresses, err := witness.Addresses(given, c.Data, cmp.Or(c.Certs, filepath.Join(c.Data, "certs")))
	if err != nil {
		r.add("ports", Error, "make the file readable, or restore it", "the list of provider nodes cannot be read: %v", err)
		return
	}

	var first error
	for _, address := range addresses {
		attempt, cancel := context.WithTimeout(ctx, peerTimeout)
		conn, err := dial.TCP(attempt, address)
		cancel()
		if err == nil {
			conn.Close()
			r.add("ports", OK, "", "the provider node at %s is reachable", address)
			return
		}
		first = cmp.Or(first, err)
	}

	if first != nil {
		r.add("ports", Error, "check that the node is running, and that firewalls allow its port", "no provider node is reachable: %v", first)
	}
}

// setUpAgain is the advice for everything that weir setup arranges.
func setUpAgain() string {
	if slices.Contains(service.Configured(), service.SecondGateway) {
		return api.Step("to repair the set-up", "weir setup standby", "weir setup source")
	}
	if slices.Contains(service.Configured(), service.Provider) {
		return api.Step("to repair the set-up", "weir setup standby")
	}
	return api.Step("to repair the set-up", "weir setup source")
}
