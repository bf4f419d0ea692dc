package serve

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// newMovingSites adds the adopted volume web, in a group of its own. The last write to each volume,
// the pattern 2, may not have been sent.
func newMovingSites(t *testing.T) *sites {
	s := newSites(t)
	s.joinSite()
	s.must(os.WriteFile(s.path("web.img"), make([]byte, 4<<20), 0o600))
	s.weir(s.gw1, "group create shop")
	s.weir(s.gw1, "volume create web --group shop --adopt", s.path("web.img"))
	s.weir(s.gw1, "disk add web raw", s.path("standby/web.img"))
	s.write(s.gw1, "web", 1)

	for _, volume := range []string{"ds", "web"} {
		s.run("qemu-io", "-f", "raw", s.uri(s.gw1, volume), "-c", "write -P 2 0 1M")
	}
	return s
}

func (s *sites) lacks(out string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if strings.Contains(out, text) {
			s.Errorf("%q must not be in:\n%s", text, out)
		}
	}
}

// expectMoved checks that gw2 has the last writes to both volumes, and replicates new ones.
func (s *sites) expectMoved() {
	s.Helper()
	for _, volume := range []string{"ds", "web"} {
		s.holds(s.uri(s.gw2, volume), 2)
		s.write(s.gw2, volume, 2)
		s.has(s.weir(s.gw2, "verify", volume), "equal")
	}
}

func TestSiteMovesForGood(t *testing.T) {
	s := newMovingSites(t)
	s.shows(s.p1, "report", "gw1/shop")
	s.lacks(s.weir(s.p1, "status"), "one computer")
	s.refused(s.p1, "migrate finish gw1 --yes", "no move to finish")
	s.refused(s.gw1, "migrate cutover gw1", "run on the node")

	out := s.weir(s.p1, "migrate cutover gw1")
	s.has(out, "weir volume attach ds web --replace", "weir migrate finish gw1", "weir failback gw1\n")
	s.lacks(out, "failover")
	s.expectMoved()
	s.lacks(s.weir(s.p1, "recovery list"), "move.gw1")
	s.has(s.weir(s.p1, "migrate cutover gw1"), "weir migrate finish gw1")
	s.shows(s.p1, "status", "one computer has all copies of groups gw1/")
	s.refused(s.p1, "migrate finish gw1", "gw1/shop, as gw2/shop", "add --yes")

	// The old copies are all that is left if the destination does not work.
	s.must(s.gw2.Stop())
	s.shows(s.p1, "status", "gw2 was stopped")
	s.refused(s.p1, "migrate finish gw1 --yes", "nothing was changed")
	s.gw2 = s.start(s.gw2.Spec)

	out = s.awaitSuccess(s.p1, "migrate finish gw1 --yes")
	s.has(out, "gateway gw1 is revoked", s.path("web.img"), "--replace-standby")
	s.holds(regexp.MustCompile(`volume ds +(\S+)`).FindStringSubmatch(out)[1], 2)
	s.holds(s.path("web.img"), 2)
	s.has(s.weir(s.p1, "migrate finish gw1 --yes"), "is revoked", "weir events")
	s.expectMoved()

	s.shows(s.p1, "status", "one computer has all copies of groups gw2/")
	testenv.Until(t, "gw2 has learned that it is the home", func() bool {
		st, err := s.gw2.Client.Status(t.Context())
		s.must(err)
		return !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.ServedFor != "" })
	})
	for _, d := range []*harness.Daemon{s.p1, s.gw1, s.gw2} {
		s.lacks(s.weir(d, "status"), "failback")
	}
	s.refused(s.p1, "failback gw1")
	s.refused(s.p1, "failback web")
	s.shows(s.gw1, "status", "is retired")
	s.must(s.gw1.Stop())
	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "is retired")
	s.weir(s.gw1, "status --check")

	report := s.weir(s.p1, "report")
	s.has(report, "gw2/shop", "one computer")
	s.lacks(report, " protected")

	// A stopped gateway does not lock the files that are its volumes, whether they have moved to it or
	// it has adopted them.
	s.must(os.WriteFile(s.path("standby/own.img"), make([]byte, 4<<20), 0o600))
	s.weir(s.gw2, "volume create own --group shop --adopt", s.path("standby/own.img"))
	s.must(s.gw2.Stop())
	s.must(os.Symlink("web.img", s.path("standby/link.img")))
	for _, file := range []string{"web.img", "link.img"} {
		s.refused(s.p1, "disk add web raw "+s.path("standby/"+file), "is itself a volume of group shop")
	}
	s.refused(s.p1, "disk add web raw "+s.path("standby/own.img")+" --policy overwrite", "is itself a volume of group shop")
	s.gw2 = s.start(s.gw2.Spec)

	s.weir(s.gw2, "volume create more 1M --group shop")
	s.write(s.gw2, "more", 3)
}

// No volume stays behind unnoticed, and no group leaves while another one lacks a standby disk.
//
//weir:extra
func TestMoveOfUnreadyVolumes(t *testing.T) {
	s := newMovingSites(t)
	s.weir(s.gw1, "group create new")
	s.weir(s.gw1, "volume create plain 1M --group new")
	s.write(s.gw1, "plain", 5)
	s.refused(s.p1, "migrate cutover gw1", "nothing was changed", "weir disk add plain raw")
	s.write(s.gw1, "web", 2)

	s.weir(s.gw1, "disk add plain raw", s.path("standby/plain.img"))
	s.weir(s.gw1, "wait plain")

	// The cluster does not learn of this volume.
	s.must(s.gw1.Stop())
	s.gw1.Spec.Args = append(s.gw1.Spec.Args, "--epoch", "1h")
	s.gw1 = s.start(s.gw1.Spec)
	s.awaitSuccess(s.gw1, "wait plain")
	s.weir(s.gw1, "group create late")
	s.weir(s.gw1, "volume create unsent 1M --group late")

	s.refused(s.p1, "migrate cutover gw1", "nothing was changed", "group late")
	s.write(s.gw1, "web", 2)
	s.weir(s.gw1, "volume delete unsent --yes")

	// A host keeps the whole site at home.
	host, err := s.login(s.uri(s.gw1, "plain"), "host")
	s.must(err)
	s.refused(s.p1, "migrate cutover gw1", "nothing was changed", "weir volume attach plain --detach")
	s.refused(s.p1, "migrate cutover plain", "is attached by")
	s.write(s.gw1, "web", 2)

	// So does a host that has lost its connection, because it may have writes in its cache.
	s.must(host.WriteAt(bytes.Repeat([]byte{5}, 4096), 0, true))
	s.must(host.Close())
	s.shows(s.gw1, "session list --disconnected", "plain")
	s.refused(s.p1, "migrate cutover gw1", "nothing was changed", "weir session forget plain")
	s.refused(s.p1, "migrate cutover plain", "weir session forget plain")
	s.weir(s.gw1, "session forget plain")

	s.weir(s.p1, "migrate cutover gw1")
	s.holds(s.uri(s.gw2, "plain"), 5)
}

// The destination has space for either group, but not for both.
//
//weir:extra
func TestMoveToAShortDisk(t *testing.T) {
	testenv.NeedRoot(t, "mount a file system")
	s := newMovingSites(t)
	data := s.path("gw2")
	s.must(s.gw2.Stop())
	s.must(os.Rename(data, s.path("saved")))
	s.must(os.Mkdir(data, 0o700))
	s.must(syscall.Mount("tmpfs", data, "tmpfs", 0, "size=1g"))
	t.Cleanup(func() { s.must(syscall.Unmount(data, syscall.MNT_DETACH)) })

	s.run("cp", "-aT", s.path("saved"), data)
	s.gw2 = s.start(s.gw2.Spec)
	s.awaitSuccess(s.p1, "failover gw1 --serve --dry-run")

	leaveFree := func(bytes uint64) {
		var fs syscall.Statfs_t
		s.must(syscall.Statfs(data, &fs))
		used := (fs.Blocks - fs.Bfree) * uint64(fs.Bsize)
		s.must(syscall.Mount("tmpfs", data, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", used+bytes)))
	}

	leaveFree(12 << 20)
	s.refused(s.p1, "migrate cutover gw1", "only 1 more group")
	s.refused(s.p1, "failover gw1 --serve --force", "only 1 more group")
	s.write(s.gw1, "ds", 2)
	s.write(s.gw1, "web", 2)

	leaveFree(1 << 20)
	s.refused(s.gw2, "group create another", "is full")
	s.lacks(s.weir(s.gw2, "group list"), "another")

	leaveFree(1 << 30)
	s.weir(s.p1, "migrate cutover gw1")
	s.expectMoved()
}

// The old gateway has another group, and is off while the move is finished.
//
//weir:extra
func TestFormerHomeReturns(t *testing.T) {
	s := newMovingSites(t)
	home := s.uri(s.gw1, "web")
	s.weir(s.p1, "migrate cutover web")
	s.loseHome()
	s.has(s.weir(s.p1, "migrate finish gw1 --yes"), "it still has main", "weir group delete shop")

	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "gateway gw2 is the home")
	s.lacks(s.weir(s.gw1, "status"), "failback")
	s.refused(s.gw1, "group takeover shop", "no right", "weir group delete shop")
	s.refused(s.gw1, "group overwrite shop --force", "no right")
	s.refused(s.gw1, "failback shop --lost --yes")
	s.expectClosed(home)
	s.weir(s.gw1, "group delete shop --yes")

	s.holds(s.uri(s.gw2, "web"), 2)
	s.write(s.gw2, "web", 3)
	s.has(s.weir(s.gw2, "verify web"), "equal")
	s.write(s.gw1, "ds", 4)
}

//weir:extra
func TestNoFailbackToRevokedGateway(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.p1, "migrate cutover gw1")
	s.weir(s.p1, "cluster revoke gw1")

	s.shows(s.p1, "status", "weir setup standby")
	s.lacks(s.weir(s.p1, "status"), "failback")
	s.refused(s.p1, "failback gw1", "weir migrate finish gw1")
	s.has(s.weir(s.p1, "migrate finish gw1 --yes"), "gateway gw1 is revoked")
	s.write(s.gw2, "ds", 2)
}

// After a failover, the old gateway may have the only copy of some writes, and must learn that it
// may accept no more.
//
//weir:extra
func TestFinishAfterFailover(t *testing.T) {
	for _, returned := range []bool{false, true} {
		t.Run(fmt.Sprint("returned: ", returned), func(t *testing.T) {
			s := newSites(t)
			s.joinSite()
			home := s.uri(s.gw1, "ds")
			s.loseHome()
			s.serve()
			start := func() {
				s.gw1 = s.start(s.gw1.Spec)
				s.shows(s.gw1, "status", "read-only")
			}

			if returned {
				start()
			}
			s.has(s.weir(s.p1, "migrate finish gw1 --yes"), "It is not revoked", "never sent")
			if !returned {
				start()
			}

			s.expectClosed(home)
			s.has(s.weir(s.gw1, "volume list"), "ds")
			s.shows(s.gw1, "status", "weir group delete main")
			s.lacks(s.weir(s.gw1, "status"), "failback")
			s.write(s.gw2, "ds", 2)
		})
	}
}

// A daemon is killed in each step of both commands, which are then repeated.
//
//weir:full-only
func TestMoveSurvivesKills(t *testing.T) {
	type moment struct{ cutover, finish string } // each is a pattern of files, or DAEMON:TEXT for a log
	for name, at := range map[string]moment{
		"early":  {"gw1/migrations/shop/migration.json", "gw1/groups/*.branch-*"},
		"middle": {"gw1:was cut over", "p1:certificates revoked"},
		"late":   {"gw2/group-records/*.json", "p1:is now the home"},
	} {
		for _, victim := range []string{"p1", "gw1", "gw2"} {
			t.Run(name+"/"+victim, func(t *testing.T) {
				s := newMovingSites(t)
				s.interrupt("migrate cutover gw1", victim, at.cutover)
				s.expectMoved()
				s.has(s.interrupt("migrate finish gw1 --yes", victim, at.finish), "gateway gw1 is revoked")
				s.expectMoved()
				s.shows(s.p1, "status", "one computer has all copies of groups gw2/")
				s.lacks(s.weir(s.p1, "status"), "failback")
			})
		}
	}
}

// interrupt runs a command at the node, restarts a daemon at a moment, and repeats the command until
// it succeeds.
func (s *sites) interrupt(command, victim, moment string) string {
	s.Helper()
	reached := func() bool {
		if daemon, text, inLog := strings.Cut(moment, ":"); inLog {
			log, _ := os.ReadFile(s.path(daemon + ".log"))
			return strings.Contains(string(log), text)
		}
		files, _ := filepath.Glob(s.path(moment))
		return len(files) > 0
	}

	ended := make(chan struct{})
	go func(node *harness.Daemon) {
		defer close(ended)
		out, err := s.try(node, command)
		testenv.Progress(s.T, "interrupted weir %s\n%s%v", command, out, err)
	}(s.p1)

	for !reached() {
		select {
		case <-ended:
			if !reached() {
				s.Fatalf("weir %s has ended before %s", command, moment)
			}
		case <-time.After(time.Millisecond):
		}
	}

	d := map[string]**harness.Daemon{"p1": &s.p1, "gw1": &s.gw1, "gw2": &s.gw2}[victim]
	s.must((*d).Kill())
	*d = s.start((*d).Spec)
	<-ended
	return s.awaitSuccess(s.p1, command)
}
