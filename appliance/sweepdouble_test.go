package appliance

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// The states of the standby disk when the node's store is found damaged.
const (
	standbyAttached  = "attached"
	standbyReleased  = "released"  // by a failover
	standbyUnmounted = "unmounted" // released, and missing until after the restore
)

// TestDamageWithLostGatewaySweep damages the store of the only node, and restores the group on a new gateway. Each block must be
// readable as soon as the standby disk is. Until then, only the damaged blocks may be missing, and both sites must name them (G9).
//
//weir:no-race
func TestDamageWithLostGatewaySweep(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	states, damages := []string{standbyUnmounted, standbyAttached, standbyReleased}, []damagetest.Damage{damagetest.Zero, damagetest.Flip, damagetest.Truncate}
	if testing.Short() {
		states, damages = states[:1], damages[:1]
	}
	var counts damagetest.Counts
	for _, state := range states {
		for _, how := range damages {
			t.Run(state+"/"+string(how), func(t *testing.T) {
				s := &sweepSite{t: t, disk: filepath.Join(t.TempDir(), "standby.img"), want: map[string][]byte{}, rng: rng}
				defer func() { counts.Add(s.outcome) }()
				node := start(t, api.RoleProvider, s.loseGateway(state, how))
				defer stop(t, node)
				s.System = start(t, api.RoleGateway, s.config)
				defer s.close()
				s.checkRestore(node, state)
			})
		}
	}
	t.Log(&counts)
}

// loseGateway replicates the volume v, discards the gateway's data directory, and damages the largest pack of the stopped node. It returns
// the node's configuration.
func (s *sweepSite) loseGateway(state string, how damagetest.Damage) config.Config {
	t, ctx := s.t, s.t.Context()
	nodeConfig, c := siteConfigs(t)
	nodeConfig.Listen = testenv.Address(t)
	node := start(t, api.RoleProvider, nodeConfig)
	c.Providers = []string{nodeConfig.Listen}
	s.config, s.System = c, start(t, api.RoleGateway, c)
	s.ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: sweepVolumeBytes}))
	s.write("v", 0, sweepVolumeBytes)
	s.ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: s.disk}))
	s.ok(s.verifier.Wait(ctx, "v", quiet))
	s.close()
	s.config.Data = t.TempDir()
	if state != standbyAttached {
		s.ok(node.failovers.Failover(ctx, api.FailoverRequest{Group: "g1/main", Force: true}, quiet))
	}
	stop(t, node)
	if state == standbyUnmounted {
		s.ok(nil, os.Rename(s.disk, s.disk+".away"))
	}
	dir, largest := filepath.Join(nodeConfig.Data, "provider", "replica", "store"), ""
	files := damagetest.Read(t, dir, 2*sweepVolumeBytes)
	for name, b := range files {
		if len(b) > len(files[largest]) {
			largest = name
		}
	}
	files.Apply(t, dir, largest, how, nil, s.rng)
	return nodeConfig
}

// restoreGroup restores a group as the command does.
func restoreGroup(t *testing.T, s *System, name, from string) error {
	d, err := adminclient.New(adminclient.Options{Data: s.proc.Config.Data})
	if err != nil {
		return err
	}
	defer d.Close()
	decision, err := workflow.Decide(t.Context(), d, s.overview.Status(), name, api.GroupAct{Act: api.ActRestore, From: from})
	if err == nil {
		_, err = decision.Wait(t.Context(), func(workflow.Stage) {})
	}
	return err
}

func (s *sweepSite) checkRestore(node *System, state string) {
	t, ctx, outcome := s.t, s.t.Context(), damagetest.Automatic
	s.ok(nil, restoreGroup(t, s.System, api.DefaultGroup, "g1/main"))
	health := s.overview.Health()
	if unreadable := s.read("v", s.want["v"]); unreadable > 0 {
		if state == standbyAttached || state == standbyReleased {
			t.Fatal("blocks are lost, although a good copy exists")
		}
		if !strings.Contains(health.Action, "weir scrub") {
			t.Fatalf("the status after the restore is %+v", health)
		}
		s.checkNamedLoss(node, unreadable)
		s.ok(nil, os.Rename(s.disk+".away", s.disk))
		outcome = damagetest.ByCommand
	}
	s.ok(s.scrubber.Scrub(ctx, 0, quiet))
	testenv.Until(t, "the volume can be read", func() bool { return s.read("v", s.want["v"]) == 0 })
	s.write("v", 0, leaf.BlockSize)
	s.ok(s.points.CreateSnapshot(ctx, api.DefaultGroup, "after"))
	if n := s.read("v@after", s.want["v"]); n > 0 {
		t.Fatalf("the new point lacks %d blocks", n)
	}
	testenv.Until(t, "the node reports no loss", func() bool { return !strings.Contains(node.cluster.Health().Reason, "lost blocks") })
	s.outcome = outcome
}

// checkNamedLoss checks that the lost ranges of the newest point are the unreadable blocks, and that both sites name them.
func (s *sweepSite) checkNamedLoss(node *System, unreadable int) {
	s.ok(s.scrubber.Scrub(s.t.Context(), 0, quiet))
	_, v, err := s.groups.Volume("v")
	s.ok(nil, err)
	id := v.ID()
	lost, err := pointdev.LostRanges(s.t.Context(), node.cluster.Calls, rpc.FromPoint(s.main().Path.Ledger().Committed), id.UUID[:])
	if s.ok(nil, err); len(lost) != 1 || lost[0].Len != int64(unreadable)*leaf.BlockSize {
		s.t.Fatalf("%d blocks cannot be read, and the lost ranges are %v", unreadable, lost)
	}
	text := fmt.Sprintf("%d bytes at %d", lost[0].Len, lost[0].Off)
	if !strings.Contains(eventTexts(s.System), "restored without "+text) {
		s.t.Fatalf("the restore did not name %s", text)
	}
	testenv.Eventually(s.t, "the node names "+text, func() error {
		if h := node.overview.Health(); !strings.Contains(h.Reason, text) {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})
}
