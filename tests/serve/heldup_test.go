package serve

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// servedAway returns sites at which gw2 serves ds with the pattern 2, and gw1 is stopped.
func servedAway(t *testing.T) *sites {
	s := newSites(t)
	s.joinSite()
	s.loseHome()
	s.serve()
	s.write(s.gw2, "ds", 2)
	return s
}

func (s *sites) holdFailback() {
	s.gw1 = s.start(s.gw1.Spec)
	s.weir(s.p1, "failback ds --hold")
	s.has(s.weir(s.gw1, "failback ds --yes"), "held; the volumes at home are kept up to date")
}

// endHold does not wait for the failback.
func (s *sites) endHold() {
	in := calls.With[api.FailbackRequest]{Body: api.FailbackRequest{FailbackScope: api.FailbackScope{Machine: "ds"}}}
	_, err := client.Do(s.Context(), s.p1.Client, calls.RequestFailback, in)
	s.must(err)
}

// leadsWith waits until the failback's first line at both sites, and the first line below the state
// in the status at home, have a cause. It returns the output of the failback at home.
func (s *sites) leadsWith(cause string) (out string) {
	s.Helper()
	for _, view := range []struct {
		at    *harness.Daemon
		words string
		line  int
	}{{s.gw1, "status", 1}, {s.p1, "failback ds --status", 0}, {s.gw1, "failback ds --status", 0}} {
		testenv.Eventually(s.T, "weir "+view.words+" leads with "+cause, func() (err error) {
			out, err = s.try(view.at, view.words)
			if lines := strings.Split(out, "\n"); err != nil || len(lines) <= view.line || !strings.Contains(lines[view.line], cause) {
				return fmt.Errorf("%s%v", out, err)
			}
			return nil
		})
		s.Logf("weir %s\n%s", view.words, out)
	}

	return out
}

// printed returns the words after "weir" of the printed command that has a text.
func (s *sites) printed(out, text string) string {
	s.Helper()
	for line := range strings.Lines(out) {
		if words, isCommand := strings.CutPrefix(strings.TrimSpace(line), "weir "); isCommand && strings.Contains(words, text) {
			return words
		}
	}
	s.Fatalf("no command has %q in:\n%s", text, out)
	return ""
}

// The serving gateway is lost while the failback waits for its host. The test runs the printed
// advice.
//
//weir:extra
func TestFailbackWithoutTheServingGateway(t *testing.T) {
	s := servedAway(t)
	s.holdFailback()
	s.refused(s.gw1, "failback ds --lost --yes", "gateway gw2", "online")
	s.refused(s.p1, "failback ds --lost --yes", "at the home gateway")
	s.refused(s.gw1, "failback other --lost --yes", "no outdated volumes")

	host := exec.CommandContext(t.Context(), "qemu-io", "-f", "raw", "-c", "write 2M 4k", "-c", "sleep 300000", s.uri(s.gw2, "ds"))
	s.must(host.Start())
	t.Cleanup(func() { _ = host.Wait() })

	testenv.Until(t, "the host has written", func() bool {
		sessions, _ := s.gw2.Client.Sessions(t.Context())
		return len(sessions) > 0 && sessions[0].WrittenBytes > 0
	})

	s.endHold()
	s.shows(s.p1, "failback ds --status", "stopping; it waits for hosts to detach: gateway gw2: volume ds is attached by")
	if out := s.weir(s.p1, "status"); strings.Contains(out, "held up") || strings.Contains(out, "conflict") {
		t.Errorf("a wait for a host is reported as a fault:\n%s", out)
	}

	s.write(s.gw2, "ds", 3)
	s.must(s.gw2.Stop())
	lost := s.printed(s.leadsWith("gateway gw2 was stopped"), "--lost")
	if out := s.weir(s.gw1, "status"); strings.Count(out, lost) != 1 {
		t.Errorf("the status does not give its advice exactly once:\n%s", out)
	}

	s.refused(s.gw1, lost, "has not sent are lost", "--yes")
	s.shows(s.p1, "failback ds --status", "held up in the stage stopping")
	out := s.weir(s.gw1, lost+" --yes")
	s.holds(s.uri(s.gw1, "ds"), 3)
	s.shows(s.p1, "failback ds --status", "canceled; an operator at gateway gw1 declared the serving gateway lost")

	// The stopped gateway still has the file as its volume, with the unsent write.
	group := s.path("gw2/groups/gw1-main")
	s.refused(s.gw1, s.printed(out, "disk add"), "is itself a volume", "mv "+group+" "+group+".branch-gone")
	s.run("mv", group, group+".branch-gone")
	s.weir(s.gw1, s.printed(out, "disk add"))
	s.write(s.gw1, "ds", 4)
	s.holds(s.path("standby/ds.img"), 4)
	s.shows(s.gw1, "status", "(gateway): ok")
	s.shows(s.p1, "status", "(provider): ok")
}

// No failback has begun, and the lost gateway returns later.
//
//weir:extra
func TestRunbookServingGatewayLost(t *testing.T) {
	s := servedAway(t)
	s.must(s.gw2.Stop())
	s.gw1 = s.start(s.gw1.Spec)
	page := guide.Follow(t, t.Context(), s.binary, "../runbooks/failback.md", "The serving gateway is lost")
	page.On("gw1", s.gw1.Data)
	page.On("gw2", s.gw2.Data)
	page.Replace("/srv/standby", s.path("standby"))
	page.Await("--dry-run", 0)
	out := page.Run("--yes")
	s.has(out, "weir group delete gw1-main --yes")
	if strings.Contains(out, "volume access set") {
		t.Errorf("intact access rules are reported:\n%s", out)
	}

	s.holds(s.uri(s.gw1, "ds"), 2)
	s.write(s.gw1, "ds", 3)
	s.gw2 = s.start(s.gw2.Spec)
	s.shows(s.gw2, "status", "weir group delete gw1-main --yes")
	if out := s.weir(s.gw2, "status"); strings.Contains(out, "group takeover") || strings.Contains(out, "weir failback") {
		t.Errorf("the outdated gateway offers to take the group from its home:\n%s", out)
	}

	s.refused(s.gw2, "group delete gw1/main", "group gw1/main has volumes")
	page.Run("group delete")
	page.Run("disk add")
	s.weir(s.gw1, "wait ds")
	s.holds(s.path("standby/ds.img"), 3)
	page.Await("weir status", 0)
}

// The node's copy of the access rules is damaged, and the gateway that could send it again is lost.
//
//weir:extra
func TestLostFailbackReportsClosedVolumes(t *testing.T) {
	s := servedAway(t)
	s.must(s.gw2.Stop())
	copies, err := filepath.Glob(s.path("p1/access/groups/*"))
	s.must(err)
	for _, file := range copies {
		s.must(os.WriteFile(file, []byte("damaged"), 0o600))
	}

	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "read-only")
	s.shows(s.gw1, "failback ds --lost --dry-run", "stay closed to hosts")
	out := s.weir(s.gw1, "failback ds --lost --yes")
	s.has(out, "volume ds is closed to other computers", "need standby disks again")
	s.has(out, "weir volume access set ds --user ")
	s.weir(s.gw1, s.printed(out, "--host all"))
}

// A direct failback names the lost gateway too, and its advice works.
//
//weir:extra
func TestDirectFailbackNamesTheLostGateway(t *testing.T) {
	s := servedAway(t)
	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "read-only")
	_, err := client.Do(t.Context(), s.gw1.Client, calls.StartFailback, calls.ToGroup[api.FailbackStart]{Group: api.DefaultGroup})
	s.must(err)

	s.must(s.gw2.Stop())
	s.shows(s.gw1, "status", "its failback waits: gateway gw2 is down")
	s.weir(s.gw1, s.printed(s.weir(s.gw1, "failback ds --status"), "--lost")+" --yes")
	s.holds(s.uri(s.gw1, "ds"), 2)

	// No node has a record of this failback, but an operator whose command was interrupted needs its result.
	for _, name := range []string{"ds", "gw1"} {
		s.has(s.weir(s.gw1, "failback --status", name), "the volumes are served at home")
	}
}

// A failback names a home gateway that is lost, and the advised cancellation leaves the volumes at
// the standby site.
//
//weir:extra
func TestFailbackWithoutTheHomeGateway(t *testing.T) {
	s := servedAway(t)
	s.holdFailback()
	s.must(s.gw1.Stop())
	s.shows(s.p1, "status", "is held up: gateway gw1 was stopped")
	s.has(s.weir(s.p1, s.printed(s.weir(s.p1, "status"), "--cancel")), "canceled")
	s.write(s.gw2, "ds", 3)
}

// onSmallDisk moves the data of a stopped daemon to a file system of its own. setFree resizes that.
func (s *sites) onSmallDisk(d *harness.Daemon) (setFree func(bytes uint64)) {
	dir := d.Spec.Data
	s.must(os.Rename(dir, dir+".old"))
	s.must(os.Mkdir(dir, 0o700))
	s.run("mount", "-t", "tmpfs", "-o", "size=8G,mode=700", "tmpfs", dir)
	s.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	s.run("cp", "-a", dir+".old/.", dir)
	return func(free uint64) {
		var fs syscall.Statfs_t
		s.must(syscall.Statfs(dir, &fs))
		s.run("mount", "-o", fmt.Sprint("remount,size=", (fs.Blocks-fs.Bfree)*uint64(fs.Bsize)+free), dir)
	}
}

// A failback names a full disk at home and at the node, and ends by itself once there is space.
//
//weir:extra
func TestFailbackNamesAFullDisk(t *testing.T) {
	testenv.NeedRoot(t, "mount a file system")
	s := servedAway(t)
	s.must(s.p1.Stop())
	atHome, atNode := s.onSmallDisk(s.gw1), s.onSmallDisk(s.p1)
	s.p1 = s.start(s.p1.Spec)
	s.holdFailback()

	atHome(512 << 10)
	s.write(s.gw2, "ds", 3)
	s.has(s.leadsWith("free at least"), "held up after the copy: gateway gw1")
	atHome(8 << 30)
	s.shows(s.gw1, "failback ds --status", "held; the volumes at home are kept up to date")

	atNode(8 << 20)
	s.run("qemu-io", "-f", "raw", s.uri(s.gw2, "ds"), "-c", "write -P 4 0 1M")
	s.endHold()
	s.leadsWith("because its disk is full")
	atNode(8 << 30)
	s.shows(s.p1, "failback ds --status", "done")
	s.holds(s.uri(s.gw1, "ds"), 4)
}
