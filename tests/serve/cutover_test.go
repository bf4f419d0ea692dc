package serve

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const serveStep = "to serve the volumes and protect them again"

// cutOver migrates the group of ds, and returns the output of the cutover.
func (s *sites) cutOver(flags ...string) string {
	s.Helper()
	s.weir(s.gw1, "migrate start", flags...)
	out := s.weir(s.gw1, "migrate cutover")
	s.shows(s.p1, "status", "was cut over")
	return out
}

// A volume moves with its rules and its secret, and returns with what was written at both sites.
func TestCutoverIsServedAndFailsBack(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	const secret = "0123456789abcdef"
	s.must(os.WriteFile(s.path("secret"), []byte(secret), 0o600))
	s.weir(s.gw1, "volume access set ds --host 127.0.0.1 --user host="+s.path("secret"))
	rules := s.weir(s.gw1, "volume access show ds")
	target := path.Dir(strings.SplitN(s.uri(s.gw1, "ds"), "/", 4)[3])

	want := make([]byte, 8<<20)
	withSecret := func(d *harness.Daemon) string {
		return strings.Replace(s.uri(d, "ds"), "//", "//host%"+secret+"@", 1)
	}
	write := func(d *harness.Daemon, off int) {
		part := want[off : off+2<<20]
		_, _ = rand.Read(part)
		s.must(os.WriteFile(s.path("part"), part, 0o600))
		s.run("qemu-io", "-f", "raw", withSecret(d), "-c", fmt.Sprintf("write -s %s %d 2M", s.path("part"), off))
	}
	compare := func(d *harness.Daemon) {
		s.Helper()
		s.run("qemu-img", "convert", "-f", "raw", "-O", "raw", withSecret(d), s.path("read"))
		if got, err := os.ReadFile(s.path("read")); !bytes.Equal(got, want) {
			t.Fatalf("the volume has other content: %v", err)
		}
		if _, err := harness.Run(t.Context(), "qemu-io", "-r", "-f", "raw", s.uri(d, "ds"), "-c", "read 0 4k"); err == nil {
			t.Fatal("a host without the secret is admitted")
		}
	}

	// The cutover is no fault at either site, and can be repeated.
	write(s.gw1, 0)
	out := s.cutOver()
	for _, d := range []*harness.Daemon{s.gw1, s.p1} {
		s.has(s.awaitSuccess(d, "status --check"), "nothing protects its volumes", "weir migrate cutover gw1/main")
	}
	s.has(s.weir(s.gw1, "migrate cutover"), "group main: done", serveStep)
	s.refused(s.p1, "failover gw1 --serve", "weir migrate cutover gw1/main")
	s.refused(s.p1, "migrate cutover gw1", "weir migrate cutover gw1/main")

	// The node remembers the disk.
	s.must(s.p1.Kill())
	s.p1 = s.start(s.p1.Spec)
	s.shows(s.p1, "failover gw1/main --serve --dry-run", "gateway gw2 would serve")
	s.has(s.follow(out, serveStep), "weir failback gw1/main")
	s.has(s.uri(s.gw2, "ds"), target)
	s.has(s.weir(s.gw2, "volume access show ds"), rules)
	compare(s.gw2)

	write(s.gw2, 1<<20)
	s.weir(s.gw2, "wait ds")
	s.has(s.weir(s.gw2, "verify ds"), "equal")
	s.shows(s.gw1, "migrate cutover", "gateway gw2 protects its volumes")

	s.follow(s.weir(s.gw1, "migrate status"), "to bring the volumes home")
	s.has(s.weir(s.gw1, "failback gw1/main --yes"), "done")
	compare(s.gw1)
	s.refused(s.gw1, "migrate cutover", "no migration is active")
}

// A machine runs on the disk of a cutover. The disk is served only when that has ended, and with
// the machine's writes.
//
//weir:extra
func TestCutoverDiskThatAMachineUses(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	out := s.cutOver()
	image := s.path("standby/ds.img")

	s.must(os.Rename(image, image+".away"))
	s.refused(s.p1, "failover ds --serve", "no longer exists")
	s.must(os.Rename(image+".away", image))

	machine, err := os.OpenFile(image, os.O_RDWR, 0)
	s.must(err)
	_, err = machine.Write(bytes.Repeat([]byte{2}, 1<<20))
	s.must(err)
	s.refused(s.p1, "failover ds --serve --force", "is in use")
	s.must(machine.Close())

	s.has(s.follow(out, serveStep), "has changed since")
	s.holds(s.uri(s.gw2, "ds"), 2)
	s.weir(s.gw2, "wait ds")
	s.has(s.weir(s.gw2, "verify ds"), "equal")
}

// The disks of an instant cutover are those of its clone, and not the standby disks.
//
//weir:extra
func TestInstantCutoverIsServed(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		t.Run(fmt.Sprint("clone deleted: ", deleted), func(t *testing.T) {
			s := newSites(t, "--serve-nbd", testenv.Address(t))
			s.joinSite()
			out := s.cutOver("--instant", "--place", "ds="+s.path("standby/new.img"))

			m, err := s.gw1.Client.Migration(t.Context(), api.DefaultGroup)
			s.must(err)
			s.run("qemu-io", "-f", "raw", m.Clone.Volumes[0].Attach.NBD, "-c", "write -P 2 0 1M")
			s.awaitSuccess(s.p1, "failover ds --serve --dry-run") // the host has left

			if deleted {
				s.weir(s.p1, "clone delete", m.Clone.Name)
				disks, err := s.gw1.Client.Disks(t.Context())
				s.must(err)
				s.weir(s.gw1, "disk detach", disks[0].ID)
			}

			s.follow(out, serveStep)
			s.holds(s.uri(s.gw2, "ds"), 2)
			s.write(s.gw2, "ds", 3)
			s.holds(s.path("standby/new.img"), 3)
			s.has(s.weir(s.gw2, "verify ds"), "equal")
		})
	}
}

// The result of a failover fits on one screen.
//
//weir:extra
func TestFailoverOfFiveVolumesIsShort(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.must(os.WriteFile(s.path("secret"), []byte("0123456789abcdef"), 0o600))

	volumes := []string{"ds", "db", "files", "mail", "web"}
	for _, name := range volumes[1:] {
		s.weir(s.gw1, "group create", name)
		s.weir(s.gw1, "volume create", name, "1M", "--group", name)
		s.weir(s.gw1, "disk add", name, "raw", s.path("standby/"+name+".img"))
		s.write(s.gw1, name, 1)
	}
	for _, name := range volumes {
		s.weir(s.gw1, "volume access set", name, "--host", "127.0.0.1", "--user", name+"="+s.path("secret"))
	}

	s.loseHome()
	out := s.weir(s.p1, "failover gw1 --serve")
	if lines := strings.Count(out, "\n"); lines > 40 || strings.Count(out, "weir failback") != 1 || strings.Contains(out, "gw1-main") {
		t.Errorf("the output has %d lines, several failbacks or an internal name:\n%s", lines, out)
	}

	s.has(out, "weir failback gw1\n")
	steps := s.follow(out, "to print the steps for the hosts")
	for _, name := range volumes {
		s.has(out, "\n"+name+" ")
		s.has(steps, "/mnt/"+name)
	}
}
