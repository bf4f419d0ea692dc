package serve

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// attachHangingHost starts a host that writes behind the first MiB of a volume, and then hangs. It neither
// logs out nor reconnects.
func (s *sites) attachHangingHost(d *harness.Daemon, volume string) {
	host := exec.CommandContext(s.Context(), "qemu-io", "-f", "raw", "-c", "write 2M 4k", "-c", "sleep 300000", s.uri(d, volume))
	s.must(host.Start())
	s.Cleanup(func() { _ = host.Wait() })

	testenv.Until(s.T, "the host has written", func() bool {
		sessions, _ := d.Client.Sessions(s.Context())
		return slices.ContainsFunc(sessions, func(x api.Session) bool { return x.Volume == volume && x.WrittenBytes > 0 })
	})
	s.must(host.Process.Signal(syscall.SIGSTOP))
}

// Three volumes in two groups return with one command at each site. The first failback is canceled,
// and all daemons restart during the second. A host was attached when the home gateway was lost,
// and the node's copies of the access rules are damaged before the handover.
//
//weir:extra
func TestGatewayFailsBack(t *testing.T) {
	testenv.Need(t, "qemu-img")
	s := newSites(t)
	s.joinSite()
	s.weir(s.gw1, "group create shop")
	for _, name := range []string{"web", "db"} {
		s.weir(s.gw1, "volume create "+name+" 4M --group shop")
		s.weir(s.gw1, "disk add "+name+" raw", s.path("standby/"+name+".img"))
		s.write(s.gw1, name, 1)
	}

	s.weir(s.gw1, "volume access set ds --host 127.0.0.1 --host 192.0.2.7")
	s.refused(s.p1, "failback gw1", "gateway gw1 has no volumes at the standby site")
	s.attachHangingHost(s.gw1, "web")
	s.weir(s.gw1, "wait web")
	s.must(s.gw1.Kill())
	s.weir(s.p1, "failover gw1 --serve --force")

	volumes := []string{"ds", "web", "db"}
	writeAll := func(first int) {
		for i, name := range volumes {
			s.write(s.gw2, name, first+i)
		}
	}

	writeAll(10)
	s.weir(s.gw2, "volume access set ds --host= --host 127.0.0.1 --host 192.0.2.8")
	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "weir failback gw1\n")
	s.shows(s.p1, "status", "weir failback gw1\n")

	// Nothing is overwritten without the confirmation.
	s.has(s.weir(s.p1, "failback gw1 --hold"), "Failback of gateway gw1: waiting", "run on gw1:\n")
	s.refused(s.gw1, "failback web --yes", "returns together with the other groups", "weir failback gw1\n")
	s.refused(s.gw1, "failback gw1", "Volume ds is overwritten", "Volume db is overwritten")
	s.has(s.weir(s.gw1, "failback gw1 --yes"), "Failback of gateway gw1: held")
	s.has(s.weir(s.gw1, "failback gw1 --cancel"), "canceled", "weir failback gw1 --undo")
	s.has(s.weir(s.gw1, "failback gw1 --undo --yes"), "Group main gets", "Group shop gets", "weir failback gw1 --lost")

	s.weir(s.p1, "failback gw1 --hold")
	s.weir(s.gw1, "failback gw1 --yes")
	for _, d := range []**harness.Daemon{&s.p1, &s.gw2, &s.gw1} {
		s.must((*d).Kill())
		*d = s.start((*d).Spec)
	}

	writeAll(20)
	copies, err := filepath.Glob(s.path("p1/access/groups/*"))
	s.must(err)
	for _, file := range copies {
		s.must(os.WriteFile(file, []byte("damaged"), 0o600))
	}

	want := map[string][]byte{}
	for _, name := range volumes {
		want[name] = s.contentOf(s.gw2, name)
	}

	out := s.weir(s.p1, "failback gw1")
	s.has(out, "Failback of gateway gw1: done", "GROUP", "gw1/shop", "weir volume attach ")
	s.refused(s.p1, "failback gw1", "the last failback of gateway gw1 is done")
	if strings.Contains(out, "gw1-") || strings.Contains(strings.ToLower(out), "machine") {
		t.Errorf("the output has an internal name:\n%s", out)
	}

	for i, name := range volumes {
		s.holds(s.uri(s.gw1, name), 20+i)
		if !bytes.Equal(s.contentOf(s.gw1, name), want[name]) {
			t.Errorf("volume %s has returned with other content", name)
		}
	}

	if rules := s.weir(s.gw1, "volume access show ds"); strings.Contains(rules, "192.0.2.7") || !strings.Contains(rules, "192.0.2.8") {
		t.Errorf("the rules of the standby site have not returned:\n%s", rules)
	}
	s.shows(s.gw1, "status", "(gateway): ok")
}

func (s *sites) contentOf(d *harness.Daemon, volume string) []byte {
	s.Helper()
	s.run("qemu-img", "convert", "-f", "raw", "-O", "raw", s.uri(d, volume), s.path("content.raw"))
	content, err := os.ReadFile(s.path("content.raw"))
	s.must(err)
	return content
}
