package serve

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// One command serves a group at a gateway that has a group of the same name. One of the volumes has
// no standby disk.
func TestServe(t *testing.T) {
	s := newSites(t)
	s.weir(s.gw1, "volume create swap 4M")
	s.weir(s.gw1, "group standby required main --except swap")
	s.write(s.gw1, "swap", 2)
	s.weir(s.gw2, "volume create own 4M")
	s.write(s.gw2, "own", 3)
	s.refused(s.p1, "failover gw1 --serve --force", "weir cluster site standby GATEWAY --node p1")
	s.joinSite()
	s.refused(s.p1, "failover gw1 --serve", "--force")
	s.write(s.gw1, "ds", 4) // neither refusal has fenced it
	target := path.Base(path.Dir(s.uri(s.gw1, "ds")))
	s.loseHome()
	s.refused(s.p1, "failover main --serve", "ambiguous", "gw1/main", "gw2/main")

	out := s.weir(s.p1, "failover ds --serve")
	s.has(out, "weir failback gw1/main")
	steps := s.follow(out, "to print the steps for the hosts")
	s.has(steps, "iscsiadm -m node -T "+target+":gen:")
	s.has(steps, " -p "+s.gw2.Addresses.ISCSI+" --login")
	s.holds(s.uri(s.gw2, "ds"), 4)
	s.holds(s.uri(s.gw2, "swap"), 2)
	s.holds(s.uri(s.gw2, "own"), 3)
	s.write(s.gw2, "ds", 5)
	s.weir(s.gw2, "verify ds")

	served, uris := s.serve("--force")
	if s.holds(uris["ds"], 5); served.Copied {
		t.Errorf("the gateway does not use the standby disk: %+v", served)
	}

	s.shows(s.p1, "machine show gw1-main", "weir failback gw1/main")
	s.refused(s.p1, "failover ds --force", "already served")
	s.has(s.weir(s.p1, "status"), "weir failback gw1/main")
	s.shows(s.gw2, "status", "(gateway): ok")
	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "weir failback gw1/main")
}

// The command that a plain failover prints serves the disks with what has been written to them
// since.
//
//weir:extra
func TestServeAfterPlainFailover(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.must(s.gw1.Kill())
	s.shows(s.p1, "status", "weir failover gw1 --serve")
	s.has(s.weir(s.p1, "failover gw1"), "weir failover gw1/main --serve")
	s.run("qemu-io", "-f", "raw", s.path("standby/ds.img"), "-c", "write -P 2 0 1M")
	page := guide.Follow(t, t.Context(), s.binary, "../runbooks/site-lost.md", "Serve attached volumes")
	page.On("p1", s.p1.Data)
	page.Run("weir failover gw1 --serve")
	s.holds(s.uri(s.gw2, "ds"), 2)
	s.weir(s.gw2, "verify ds")

	// Another gateway replaces a lost one.
	s.write(s.gw2, "ds", 3)
	s.must(s.gw2.Stop())
	s.start(s.gateway("gw3"))
	s.shows(s.p1, "failover gw1/main --serve --gateway gw3 --dry-run", "gateway gw3 would serve gw1/main")
	_, uris := s.serve("--gateway", "gw3")
	s.holds(uris["ds"], 3)
}

// limitSecondGateway restarts gw2 with a bandwidth limit, and behind a relay, because the limit
// would not apply to a node on the same computer.
func (s *sites) limitSecondGateway(schedule string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	relay := harness.NewProxy(listener, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", s.provider)
	})
	s.Cleanup(func() { _ = relay.Close() })

	s.must(s.gw2.Stop())
	spec := s.gw2.Spec
	spec.Args = append(slices.Clone(spec.Args), "--limit", schedule)
	spec.Args[slices.Index(spec.Args, "--providers")+1] = relay.Addr()
	s.gw2 = s.start(spec)
}

// A host's flush in mode sync does not wait for the comparison of the disks, which a bandwidth
// limit holds up here.
//
//weir:extra
func TestSyncModeDegradesUntilTheDisksAreCompared(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.gw1, "group mode sync")
	s.limitSecondGateway("512kbit")
	s.write(s.gw1, "ds", 2)
	s.loseHome()
	s.weir(s.p1, "failover gw1")
	noise := make([]byte, 8<<20)
	_, _ = rand.Read(noise)
	s.must(os.WriteFile(s.path("standby/ds.img"), noise, 0o600))
	s.has(s.weir(s.p1, "failover gw1 --serve"), "mode sync is degraded", "weir group list")
	s.weir(s.gw2, "group list")
	s.run("qemu-io", "-f", "raw", s.uri(s.gw2, "ds"), "-c", "write -P 3 0 1M", "-c", "flush")
	s.shows(s.gw2, "status", "flushes are acknowledged before they are committed")

	s.weir(s.gw2, "group limit unlimited --all")
	testenv.Until(t, "flushes wait without a limit again", func() bool {
		s.write(s.gw2, "ds", 4)
		st, err := s.gw2.Client.Status(t.Context())
		s.must(err)
		g, _ := st.Group("gw1-main")
		return g.Mode.Mode == api.ModeSync && !g.Mode.Degraded && g.Mode.DegradeAfter == 0
	})
}

// An earlier point has the identifiers of the volume, although volumes have been enlarged, created
// and deleted since.
//
//weir:extra
func TestServeEarlierPoint(t *testing.T) {
	testenv.Need(t, "iscsi-inq")
	s := newSites(t, "--serve-nbd", "127.0.0.1:0")
	s.joinSite()
	s.weir(s.gw1, "volume create old 4M")
	s.write(s.gw1, "old", 7)
	s.weir(s.gw1, "snapshot create ds@first")
	s.write(s.gw1, "ds", 2)
	s.weir(s.gw1, "snapshot create ds@second")
	s.weir(s.gw1, "volume delete old --yes")
	s.weir(s.gw1, "volume resize ds 16M")
	s.weir(s.gw1, "volume create new 4M")
	s.write(s.gw1, "new", 8)
	s.write(s.gw1, "ds", 3)
	identifiers := func(uri string) string { return s.run("iscsi-inq", "-e", "1", "-c", "131", uri) }
	atHome := identifiers(s.uri(s.gw1, "ds"))
	s.loseHome()

	_, uris := s.serve("--at", "second")
	s.holds(uris["ds"], 2)
	s.holds(uris["new"], 0)

	if away := identifiers(uris["ds"]); away != atHome {
		t.Errorf("identifiers:\n%s\nat home:\n%s", away, atHome)
	}

	s.write(s.gw2, "ds", 4)
	s.serve("--at", "second", "--force")
	s.holds(uris["ds"], 4)

	s.refused(s.p1, "failover gw1/main --serve --at first", "--force")
	served, _ := s.serve("--at", "first", "--force")
	s.holds(uris["ds"], 1)
	_, advice, _ := strings.Cut(strings.Join(served.Warnings, "\n"), "weir volume create")
	advice, _, _ = strings.Cut(advice, "\n")
	s.weir(s.gw2, "wait ds")
	s.weir(s.gw2, "volume create"+advice)
	s.holds(s.uri(s.gw2, "old"), 7)
	s.weir(s.gw2, "verify ds")
}

// A gateway that has another file at the path of the standby disk leaves that file alone, and
// copies the group.
//
//weir:extra
func TestServeOnAnotherComputer(t *testing.T) {
	testenv.NeedRoot(t, "mount a directory")
	s := newSites(t)
	s.joinSite()
	s.weir(s.gw1, "snapshot create ds@first")
	s.write(s.gw1, "ds", 2)
	s.must(os.Mkdir(s.path("other"), 0o700))
	s.must(os.WriteFile(s.path("other/ds.img"), make([]byte, 8<<20), 0o600))
	s.must(s.gw2.Stop())
	spec := s.gw2.Spec
	spec.Binary = "unshare"
	spec.Args = append([]string{"-m", "sh", "-c", `mount --bind "$0/other" "$0/standby" && exec "$@"`, s.dir, s.binary}, spec.Args...)
	s.gw2 = s.start(spec)
	s.loseHome()
	s.shows(s.p1, "failover gw1/main --serve --at first", "does not run on the node's computer")
	s.weir(s.p1, "recovery new site --set")
	s.has(s.weir(s.p1, "failover site"), "needs its own copy")
	s.holds(s.uri(s.gw2, "ds"), 2)
	s.write(s.gw2, "ds", 3)
	s.holds(s.path("standby/ds.img"), 3)
	s.holds(s.path("other/ds.img"), 0)

	s.gw1 = s.start(s.gw1.Spec)
	s.weir(s.p1, "failback gw1/main")
	s.weir(s.gw1, "failback gw1/main --yes")
	s.holds(s.uri(s.gw1, "ds"), 3)
}

// A plan of volumes needs neither a hypervisor nor a server for clones, and is ready only if a
// gateway could serve them.
//
//weir:extra
func TestPlanServes(t *testing.T) {
	s := newSites(t)
	s.has(s.weir(s.p1, "recovery new site --check agent"), `{group: "gw1/main", serve: true}`)
	s.shows(s.p1, "recovery new site --check agent --set", "has no gateway that could serve")
	s.joinSite()
	s.must(s.gw2.Stop())
	s.shows(s.p1, "recovery check site", "it is stopped or unreachable")
	closed := s.start(s.spec("gw2", "gateway", "--providers", s.provider, "--nbd", "off", "--iscsi", "off"))
	s.shows(s.p1, "recovery check site", "weir setup standby")
	s.must(closed.Stop())
	s.gw2 = s.start(s.gw2.Spec)
	s.weir(s.gw2, "volume create ds 1M")
	s.shows(s.p1, "recovery check site", "volume names must be unique")
	s.weir(s.gw2, "volume delete ds --yes")
	s.weir(s.p1, "recovery check site")
	s.has(s.weir(s.p1, "drill site"), "passed", "Read from disks")
	s.write(s.gw1, "ds", 2)
	s.loseHome()

	s.refused(s.p1, "restore site --at 14:00", "run on gw1", "weir restore main --at 14:00")
	s.has(s.weir(s.p1, "failover gw1 --dry-run"), "weir failover --plan site")
	s.has(s.weir(s.p1, "failover site --dry-run"), "Gateway gw2 serves its volumes")
	s.has(s.weir(s.p1, "failover site --drilled"), "passed", "weir volume attach", "weir failback --plan site")
	s.holds(s.uri(s.gw2, "ds"), 1)
	s.write(s.gw2, "ds", 3)
	s.weir(s.p1, "failover site --force")
	s.holds(s.uri(s.gw2, "ds"), 3)
	s.shows(s.p1, "status", "The failover has finished")
}

//weir:extra
func TestPlannedMoveServes(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.p1, "recovery new site --set")
	home := s.uri(s.gw1, "ds")
	s.run("qemu-io", "-f", "raw", home, "-c", "write -P 2 0 1M")
	s.refused(s.gw1, "migrate cutover --plan site", "weir migrate cutover --plan site --host gw1")

	s.has(s.weir(s.p1, "migrate cutover --plan site"), "passed", "weir volume attach")
	s.expectClosed(home)
	s.holds(s.uri(s.gw2, "ds"), 2)
	s.write(s.gw2, "ds", 3)
	s.weir(s.p1, "migrate cutover --plan site")
	s.holds(s.uri(s.gw2, "ds"), 3)

	s.shows(s.p1, "status", "weir migrate finish gw1")
	s.weir(s.p1, "failback --plan site")
	s.weir(s.gw1, "failback --plan site --yes")
	s.holds(s.uri(s.gw1, "ds"), 3)

	// The name of the gateway moves the groups of the plan, and those that are in none.
	s.weir(s.gw1, "group create shop")
	s.weir(s.gw1, "volume create web 4M --group shop")
	s.weir(s.gw1, "disk add web raw", s.path("standby/web.img"))
	s.write(s.gw1, "web", 4)
	s.has(s.weir(s.p1, "migrate cutover gw1"), "weir migrate finish gw1")
	s.holds(s.uri(s.gw2, "ds"), 3)
	s.holds(s.uri(s.gw2, "web"), 4)
	s.has(s.weir(s.p1, "migrate finish gw1 --yes"), "weir recovery delete site")
}

// The node or the gateway is killed as soon as a step has left its file. Repeating the command then
// finishes the work.
//
//weir:full-only
func TestServeSurvivesKills(t *testing.T) {
	steps := map[string]string{
		"checked":  "p1/failovers/*",
		"fenced":   "p1/failovers/*/loss.json",
		"filling":  "standby/more.*.img",
		"filled":   "p1/failovers/*/*.filled",
		"released": "p1/failovers/*/released.json",
		"decided":  "gw2/group-records/gw1-main.json",
		"taken":    "gw2/groups/gw1-main*",
		"opened":   "gw2/groups/gw1-main",
	}

	for step, pattern := range steps {
		for i, command := range []string{"failover gw1 --serve --force", "failover gw1 --serve --force", "failover --plan site --force"} {
			t.Run(fmt.Sprint(step, "/", []string{"gateway", "node", "plan"}[i]), func(t *testing.T) {
				s := newSites(t, "--serve-nbd", "127.0.0.1:0")
				s.joinSite()
				s.weir(s.gw1, "volume create more 4M")
				s.write(s.gw1, "more", 2)
				s.weir(s.p1, "recovery new site --set")
				s.must(s.gw1.Kill())

				victim := s.p1
				if i == 0 {
					victim = s.gw2
				}

				ended := make(chan error, 1)
				go func() {
					_, err := s.try(s.p1, command)
					ended <- err
				}()

				for found := []string(nil); len(found) == 0; time.Sleep(time.Millisecond) {
					over := len(ended) > 0
					if found, _ = filepath.Glob(s.path(pattern)); over && len(found) == 0 {
						t.Fatalf("the command ended without %s: %v", pattern, <-ended)
					}
				}

				s.must(victim.Kill())
				restarted := s.start(victim.Spec)
				if err := <-ended; victim == s.gw2 {
					s.must(err) // the command outlasts a restart of the gateway
					s.gw2 = restarted
				}

				s.weir(s.p1, command)
				s.holds(s.uri(s.gw2, "ds"), 1)
				s.holds(s.uri(s.gw2, "more"), 2)

				if i == 0 && !s.usedHashes() { // a node that is killed may not know whether a host has written to the clone
					t.Error("the gateway has lost the reservation of the disks")
				}

				s.write(s.gw2, "ds", 3)
				s.weir(s.gw2, "verify ds")
			})
		}
	}
}

//weir:extra
func TestRestoreTakesVolumesAndGroups(t *testing.T) {
	s := newSites(t)
	s.weir(s.gw1, "volume create logs 4M")
	s.weir(s.gw1, "snapshot create ds@good")
	s.write(s.gw1, "ds", 2)
	s.write(s.gw1, "logs", 2)
	s.refused(s.gw1, "restore ds --at good", "--yes")
	s.refused(s.gw1, "restore ds --at good --yes --as copy", "only to protected machines")
	s.weir(s.gw1, "restore ds --at good --yes --dry-run")
	s.holds(s.uri(s.gw1, "ds"), 2)
	s.weir(s.gw1, "restore ds --at good --yes")
	s.holds(s.uri(s.gw1, "ds"), 1)
	s.holds(s.uri(s.gw1, "logs"), 2)
	s.weir(s.gw1, "restore main --at good --yes")
	s.holds(s.uri(s.gw1, "logs"), 0)
	s.weir(s.gw1, "volume create main 4M")
	s.refused(s.gw1, "restore main --at good --yes", "both a group and one of its volumes")
}
