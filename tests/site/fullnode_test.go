package site

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/tests/testenv"
)

func init() {
	scenarios["full-node"] = recoverWithFullNode
	scenarios["locked-points"] = thinLockedPoints
}

// moveToMemory restarts the node with one of its directories on a file system of its own.
func (s *site) moveToMemory(dir, size string) {
	s.must(s.daemons[node].Stop())
	saved := s.path("saved")
	s.must(os.Rename(dir, saved))
	s.must(os.Mkdir(dir, 0o700))
	s.must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size))
	s.t.Cleanup(func() {
		s.must(s.daemons[node].Stop())
		s.must(syscall.Unmount(dir, syscall.MNT_DETACH))
	})
	s.tool("cp", "-aT", saved, dir)
	s.boot(node)
}

// refused runs a command that must fail with the given text.
func (s *site) refused(text, daemon string, args ...string) {
	s.t.Helper()
	if r := <-s.begin(daemon, args...); r.err == nil || !strings.Contains(r.out+r.err.Error(), text) {
		s.t.Fatalf("NOT REFUSED with %q: %v\n%s", text, r.err, r.out)
	}
}

// recoverWithFullNode restores and fails over a VM and volumes whose newest points the node has
// committed, but has no space to ingest. Only the file system of its store is full, so that every
// group gets such a point.
func recoverWithFullNode(t *testing.T, l *lab) {
	testenv.NeedRoot(t, "mount file systems")
	s := newSAN(t, l)
	v, store := s.vms[0], s.named(node+"/provider/replica")
	resize := func(size string) { s.must(syscall.Mount("tmpfs", store, "tmpfs", syscall.MS_REMOUNT, "size="+size)) }
	s.moveToMemory(store, "100g")
	s.mode = "async" // in sync mode, the writes of hosts would wait for the node
	s.weir(sanGateway, "group", "mode", s.mode, "files")
	s.commit()
	_, readable := s.prepareToLeave()
	s.awaitReady()
	s.awaitOK()

	resize("256m")
	for _, volume := range s.volumes {
		stored := slices.Clone(volume.content)
		volume.use()
		volume.content = stored
	}

	s.refused("disk is full", v.gateway(), "snapshot", "create", v.machine+"@unreadable")
	s.await("no machine counts as protected", s.checkAllUnreadable)
	s.printed(s.weir(node, "status"), "weir snapshot thin")
	s.refused("cannot be read", node, "failover", v.machine, "--at", "unreadable", "--force")
	s.refused("disk is full", node, "migrate", "cutover", "--plan", plan, "--host", sanGateway)
	s.weir(node, "drill", plan)
	s.restoreWithoutUndo(v, readable[v])

	s.kill(v.gateway())
	s.kill(sanGateway)
	v.leaveHome(readable[v], false)
	s.weir(node, "failover", "--plan", plan, "--force")
	v.arrive(nil, true)
	s.expectAt(s.standby.gateway)
	s.useVolumes()

	resize("100g") // the points that the failover has left out become readable, and must not reach any disk
	s.boot(v.home.gateway)
	s.boot(sanGateway)
	s.expectProtection()
	s.commit()
	s.failBack(selection{vms: s.vms})
	s.expectAt(sanGateway)
	s.expectCleanedUp()
}

// checkAllUnreadable also checks that each stated loss reaches back to the newest readable point.
func (s *site) checkAllUnreadable() error {
	st, err := s.api(node).Status(s.t.Context())
	s.must(err)

	for _, g := range st.Groups {
		if len(g.Volumes) == 0 {
			continue
		}
		r := g.Recovery
		unreadable := g.Committed.Time.Sub(r.Time).Seconds()
		if r.State != api.RecoveryUnprotected || unreadable <= 0 || r.Loss.Seconds < unreadable {
			return fmt.Errorf("WRONG STATUS of %s: %+v", g.Name, r)
		}
	}

	return nil
}

func (s *san) restoreWithoutUndo(v *vm, want machine) {
	v.halt()
	before := v.remember()

	restore := func(gateway string, command ...string) {
		s.refused("--no-undo", gateway, append(command, "--yes")...)
		s.weir(gateway, append(command, "--no-undo", "--dry-run")...)
		s.weir(gateway, append(command, "--no-undo", "--yes")...)
	}

	restore(v.gateway(), "restore", v.machine, "--at", api.LatestPoint, "--stop")
	v.expectRestored(want, before)
	v.start()
	restore(sanGateway, "restore", "main/db", "--at", api.LatestPoint)
	s.volumes[1].check()
}

// thinLockedPoints fills the node with the locked points of one volume, and follows the advice of
// the status.
func thinLockedPoints(t *testing.T, l *lab) {
	testenv.NeedRoot(t, "mount file systems")
	s := newSite(t, l)
	s.moveToMemory(s.named(node), "256m")
	s.weir("gw1", "volume", "create", "log", "8M")

	rewrite := func() []byte {
		content := make([]byte, 8<<20)
		rand.Read(content)
		s.tool("qemu-img", "convert", "-n", "-f", "raw", s.file("raw", content), "nbd://"+s.portals["gw1"].nbd+"/log")
		return content
	}

	want := map[string][]byte{"good": rewrite()}
	s.repeat("gw1", "snapshot", "create", "log@good")

	var faults []api.ClusterFault
	for len(faults) == 0 {
		rewrite()
		<-s.begin("gw1", "wait", "log", "--timeout", "10s") // the last one may time out
		s.weir(node, "cluster", "retention", "8")           // this locks the newest point, as the next hour would
		s.weir(node, "cluster", "retention", "7", "--shorten")
		st, err := s.api(node).Status(t.Context())
		s.must(err)
		faults = st.Cluster.Faults
	}

	if space := reserve.Measure(s.named(node)); space.Free < space.Reserve()/2 {
		t.Errorf("the store has taken the space of running machines: %+v", space)
	}

	advice := s.printed(faults[0].Action, "weir snapshot thin")
	s.refused("add --yes", node, advice...)
	s.refused("root on a provider node", "gw1", append(advice, "--yes")...)
	s.weir(node, append(advice, "--yes")...)
	want[api.LatestPoint] = rewrite()
	s.repeat("gw1", "wait", "log")
	s.awaitOK()

	for point, content := range want {
		image := s.path("raw")
		s.weir(node, "snapshot", "export", "log@"+point, image)
		if !bytes.Equal(s.read(image), content) {
			t.Errorf("WRONG CONTENT of point %s", point)
		}
	}
}
