package system

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// subcommands returns the commands below a command, as the shell's completion offers them.
func subcommands(t *testing.T, ctx context.Context, parent ...string) (names []string) {
	offered := run(t, ctx, slices.Concat([]string{weirBinary, "__complete"}, parent, []string{""})...)
	for line := range strings.Lines(offered) {
		if name, _, described := strings.Cut(line, "\t"); described {
			names = append(names, name)
		}
	}
	return names
}

// The standby site has internal names for a group main that it serves. No command that lists or shows
// something prints them, and the name at home works in their place.
//
//weir:extra
func TestServedGroupHasTheNameOfItsHome(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:8M")
	standby := s.startGateway(t, ctx, "gw2")
	awaitSuccess(t, s.gateway, "disk", "add", "v", "raw", filepath.Join(s.dir, "v.img"))
	weir(t, ctx, s.gateway, "wait", "v")
	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}
	// The node may not have heard of gw2 yet.
	awaitSuccess(t, s.provider, "failover", "gw1", "--serve", "--gateway", "gw2", "--force")

	daemons := []*harness.Daemon{standby, s.provider}
	var served api.Group
	for _, d := range daemons {
		testenv.Eventually(t, "the daemon knows the group by the name of its home", func() error {
			st, err := d.Client.Status(ctx)
			if served, _ = st.Group("gw1/main"); err == nil && served.Name != "gw1-main" {
				err = errors.New("the group is not served yet")
			}
			return err
		})
	}

	weir(t, ctx, standby, "snapshot", "create", "gw1/main/v@away")
	wants(t, weir(t, ctx, standby, "group", "lag", "gw1/main"), "group gw1/main")
	wants(t, weir(t, ctx, s.provider, "group", "quota", "gw1/main"), "group gw1/main")
	weir(t, ctx, s.provider, "snapshot", "export", "gw1/main/v@away", filepath.Join(s.dir, "away.img"))

	commands := [][]string{{"status"}, {"report"}}
	for _, parent := range subcommands(t, ctx) {
		for _, name := range subcommands(t, ctx, parent) {
			if name == "list" || name == "show" {
				commands = append(commands, []string{parent, name}, []string{parent, name, "v"})
			}
		}
	}
	if !slices.ContainsFunc(commands, func(c []string) bool { return slices.Equal(c, []string{"volume", "list"}) }) {
		t.Fatalf("the completion offers only %v", commands)
	}

	internal := regexp.MustCompile(`.*(gw1-main|(group|weir .*) ` + served.ID + `).*`)
	machine := regexp.MustCompile(`.*\bmachines?\b.*`)
	for _, d := range daemons {
		for _, command := range commands {
			// A command that refuses the argument must use the right names too.
			out, _ := exec.CommandContext(ctx, weirBinary, append(command, "--data", d.Data)...).CombinedOutput()
			if line := internal.Find(out); line != nil {
				t.Errorf("weir %v prints an internal name: %s", command, line)
			}

			isForMachines := slices.Contains([]string{"machine", "protect", "restore", "recovery", "seed"}, command[0])
			if line := machine.Find(out); line != nil && !isForMachines {
				t.Errorf("weir %v calls a volume a machine: %s", command, line)
			}
		}
	}
}
