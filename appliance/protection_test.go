package appliance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// twoSites is node n1 and its gateway g1, which has the volumes GROUP/NAME.
type twoSites struct {
	t             *testing.T
	node, gateway *System
	dir           string // of the standby disks
}

func startTwoSites(t *testing.T, volumes ...string) *twoSites {
	pc, gc := siteConfigs(t)
	s := &twoSites{t: t, node: start(t, api.RoleProvider, pc), dir: t.TempDir()}
	gc.Providers = []string{s.node.Addresses().Provider}

	for _, v := range volumes {
		group, name, _ := strings.Cut(v, "/")
		gc.Volumes = append(gc.Volumes, config.Volume{Group: group, Name: name, Size: 1 << 20, BlockSize: 4096})
	}

	s.gateway = start(t, api.RoleGateway, gc)
	for _, v := range gc.Volumes {
		put(t, s.gateway, v.Name, []byte(strings.Repeat(v.Name[:1], 4096)), 0)
		if _, err := s.gateway.verifier.Wait(t.Context(), v.Name, quiet); err != nil {
			t.Fatal(err)
		}
	}

	return s
}

func (s *twoSites) addDisk(volume string) api.Disk {
	s.t.Helper()
	d, err := s.gateway.standbyDisks.AddDisk(s.t.Context(), api.DiskAdd{
		Volume: volume,
		Kind:   "raw",
		Place:  filepath.Join(s.dir, volume),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *twoSites) change(group string, c api.GroupChange) {
	s.t.Helper()
	if _, err := s.gateway.groupControl.ChangeGroup(s.t.Context(), group, c); err != nil {
		s.t.Fatal(err)
	}
}

// await waits until both sites report a problem under rule whose reason contains text, or are ok if
// rule is empty.
func (s *twoSites) await(rule, text string) {
	s.t.Helper()
	for _, site := range []*System{s.gateway, s.node} {
		testenv.Eventually(s.t, fmt.Sprintf("the %s reports %q", site.proc.Role, rule), func() error {
			h := site.overview.Status().Health
			if h.Rule != rule || (h.State == api.HealthOK) != (rule == "") || !strings.Contains(h.Reason, text) || h.Runbook != api.RunbookOf(rule) ||
				site.overview.Health().Rule != rule {
				return fmt.Errorf("%+v", h)
			}
			return nil
		})
	}
}

func TestBothSitesReportMissingProtection(t *testing.T) {
	s := startTwoSites(t, "shop/web", "mail/spool")
	defer stop(t, s.node)
	defer stop(t, s.gateway)

	s.await("", "") // a gateway without any standby disk needs none

	disk := s.addDisk("web")
	if r := shownGroup(s.gateway, "shop").Recovery; r.State != api.RecoveryReady {
		t.Errorf("just after the disk was added: %+v", r)
	}

	s.await(api.RuleStandbyMissing, "mail has no standby disk for volume spool")
	s.change("mail", api.GroupChange{Standby: &api.StandbyPolicy{Mode: api.StandbyNone}})
	s.await("", "")

	if _, err := s.gateway.verifier.Wait(t.Context(), "web", quiet); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the gateway remembers the disk", func() bool { return s.gateway.groups.Named("shop").Record.Get().Standby.HadDisk })
	if err := s.gateway.standbyDisks.DetachDisk(t.Context(), disk.ID, true); err != nil {
		t.Fatal(err)
	}

	s.await(api.RuleStandbyMissing, "shop has no standby disk for volume web")

	// Writes that the limit holds back count as lag, and not as saved.
	second := 1.0
	s.change("mail", api.GroupChange{Objective: &second, Limit: &api.LimitChange{Schedule: "512kbit"}})
	before, random := shownGroup(s.gateway, "mail").Wire, make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	put(t, s.gateway, "spool", random, 0)
	s.await(api.RuleLag, "more than its limit of 1s; 1 more group is at risk")

	testenv.Eventually(t, "the advice names the limit", func() error {
		if g := shownGroup(s.gateway, "mail"); !strings.Contains(g.BottleneckText, "own bandwidth limit of 512kbit") || !strings.Contains(g.BottleneckAction, "weir group limit") {
			return errors.New(g.BottleneckText)
		}
		return nil
	})

	if w := shownGroup(s.gateway, "mail").Wire; w.CommittedBytes != before.CommittedBytes || w.SavedBytes > before.SavedBytes {
		t.Errorf("with 1 MiB unsent: %+v, before %+v", w, before)
	}

	s.change("mail", api.GroupChange{Limit: &api.LimitChange{Schedule: "unlimited"}})
}

func TestFailoverOfAGateway(t *testing.T) {
	s := startTwoSites(t, "shop/web", "shop/swap", "mail/spool", "wiki/pages")
	defer stop(t, s.node)

	s.addDisk("web")
	s.addDisk("spool")
	s.change("shop", api.GroupChange{Standby: &api.StandbyPolicy{Mode: api.StandbyAuto, Except: []string{"swap"}}})

	failOver := func(in api.FailoverGroupsRequest) ([]api.Failover, error) {
		return s.node.failovers.FailoverGroups(t.Context(), in, quiet)
	}

	all, pages := []string{"g1"}, map[string]string{"pages": filepath.Join(s.dir, "pages")}
	if _, err := failOver(api.FailoverGroupsRequest{Groups: all, Disks: pages}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("while the gateway is online: %v", err)
	}

	s.gateway.selfReport.MarkStopped()
	stop(t, s.gateway)

	if _, err := failOver(api.FailoverGroupsRequest{Groups: all}); !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "pages of group g1/wiki") {
		t.Errorf("while a volume has no disk: %v", err)
	}
	if _, err := failOver(api.FailoverGroupsRequest{Groups: []string{"g1/mail", "g2"}}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("with an unknown gateway: %v", err)
	}

	if plans, err := failOver(api.FailoverGroupsRequest{
		Groups: all,
		Disks:  pages,
		DryRun: true,
	}); err != nil || len(plans) != 3 {
		t.Errorf("dry run: %+v, %v", plans, err)
	}

	states := func() (out []string) {
		list, err := s.node.failovers.Failovers(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range list {
			out = append(out, f.State)
		}
		return out
	}

	if _, err := os.Stat(pages["pages"]); !errors.Is(err, os.ErrNotExist) || !slices.Equal(states(), []string{"standby", "standby", "standby"}) {
		t.Fatalf("refused requests and the dry run have changed something: %v, %v", states(), err)
	}

	if _, err := failOver(api.FailoverGroupsRequest{Groups: []string{"g1/mail"}}); err != nil || !slices.Equal(states(), []string{"done", "standby", "standby"}) {
		t.Fatalf("after the failover of one group: %v, %v", states(), err)
	}

	done, err := failOver(api.FailoverGroupsRequest{Groups: []string{"g1", "g1/shop"}, Disks: pages})
	if err != nil || len(done) != 3 {
		t.Fatalf("%+v, %v", done, err)
	}

	for _, f := range done {
		if f.State != api.FailoverDone || len(f.Disks) != 1 || !strings.HasPrefix(f.Loss.Text(), "nothing, as of the last contact at ") {
			t.Fatalf("%+v", f)
		}
		if got, err := os.ReadFile(f.Disks[0].Place); err != nil || !strings.HasPrefix(string(got), strings.Repeat(f.Disks[0].Volume[:1], 4096)) {
			t.Errorf("disk %s lacks its write: %v", f.Disks[0].Place, err)
		}
	}

	testenv.Until(t, "the node reports the unprotected groups", func() bool {
		return s.node.overview.Health().Reason == "group g1/mail was failed over, and nothing protects its volumes; 2 more groups are at risk"
	})
}
