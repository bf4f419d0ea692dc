package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// The long timeout keeps the slow emulated machines from causing takeovers.
const pairSeed = `weir:
  format_data_disk: true
  network: {address: %s/24}
  roles:
    gateway:
      name: gw
      admin: 0.0.0.0:8480
      volumes: [web:16M]
      volume_hosts: all
      pair: {address: %s/24, secret_file: /etc/weir/pair-secret, timeout: 15s%s}
      %s
  files:
    pair-secret: 6f1c0d5e8b7a49c2a3d4e5f60718293a4b5c6d7e8f901234
    %s
`

// TestAppliancePair sets up a pair from two seeds, and cuts the power of the primary under a
// writing host. The appliance runs the gateway with the package's unit, so this also shows that its
// sandbox allows everything that a pair needs.
//
//weir:full-only
func TestAppliancePair(t *testing.T) {
	image := applianceImage(t)
	s := newTwoGateways(t)
	if s == nil {
		return
	}

	ctx := testContext(t, 40*time.Minute)
	token, err := os.ReadFile(filepath.Join(s.dir, "cluster-token"))
	s.must(err)

	boot := func(name, pairKeys, setting, file string) *machine {
		s.must(s.net.Unplug(ctx, name)) // the appliance takes the place of this namespace
		m := newMachine(t, image, nil)
		m.tap, m.mac = "tap-"+name, "02:00:00:00:01:0"+strings.TrimPrefix(name, "gw")
		s.must(s.net.AddTap(ctx, m.tap))
		m.seed(t, ctx, fmt.Sprintf(pairSeed, s.net.Address(name), harness.SpareAddress, pairKeys, setting, file))
		m.boot(t, ctx)
		return m
	}

	shows := func(m *machine, text string) {
		waits(t, ctx, "the console shows "+text, func() error {
			if out := m.console(); !strings.Contains(out, text) {
				return errors.New(out)
			}
			return nil
		})
	}

	secondary := boot("gw2", ", join: "+s.net.Address("gw1"), "", "")
	primary := boot("gw1", "", "token_file: /etc/weir/cluster-token", "cluster-token: "+string(token))
	shows(secondary, "are in sync")
	host := startCountingHost(t, ctx, harness.SpareAddress)
	host.awaitWrites()

	primary.cut()
	shows(secondary, "takes over from")
	host.awaitWrites()

	s.must(os.Remove(filepath.Join(primary.dir, "console")))
	primary.boot(t, ctx)
	shows(primary, "are in sync")
	host.awaitWrites()
}
