package serve

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// sites has the gateway gw1 at home, and the node p1 with the gateway gw2 at the standby site.
// Group main of gw1 has the volume ds.
type sites struct {
	*testing.T
	binary, dir, provider string
	p1, gw1, gw2          *harness.Daemon
}

// newSites returns sites at which ds has a standby disk and begins with the pattern 1. gw2 is not
// in the node's site yet.
func newSites(t *testing.T, nodeFlags ...string) *sites {
	testenv.Need(t, "qemu-io")
	binary, err := harness.Build(t.Context())
	s := &sites{T: t, binary: binary, dir: t.TempDir(), provider: testenv.Address(t)}
	s.must(err)
	s.must(os.Mkdir(s.path("standby"), 0o700))
	s.run(binary, "cluster", "init", "--out", s.path("certs"), "--nodes", "p1", "--gateways", "gw1,gw2,gw3")
	s.p1 = s.start(s.spec("p1", append([]string{"provider", "--listen", s.provider, "--bootstrap"}, nodeFlags...)...))
	s.gw1 = s.start(s.gateway("gw1"))
	s.gw2 = s.start(s.gateway("gw2"))
	s.weir(s.gw1, "volume create ds 8M")
	s.weir(s.gw1, "disk add ds raw", s.path("standby/ds.img"))
	s.write(s.gw1, "ds", 1)
	return s
}

func (s *sites) path(name string) string { return filepath.Join(s.dir, name) }

func (s *sites) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *sites) spec(name string, args ...string) harness.Spec {
	args = append(args, "--certs", s.path("certs/"+name), "--admin", "127.0.0.1:0")
	return harness.Spec{Binary: s.binary, Args: args, Data: s.path(name), Log: s.path(name + ".log")}
}

func (s *sites) gateway(name string) harness.Spec {
	return s.spec(name, "gateway", "--providers", s.provider, "--nbd", "off", "--iscsi", testenv.Address(s.T), "--epoch", "100ms")
}

func (s *sites) start(spec harness.Spec) *harness.Daemon {
	s.Helper()
	d, err := spec.Start(s.Context())
	s.must(err)
	s.Cleanup(func() {
		if _ = d.Kill(); s.Failed() {
			s.Log(d.LogTail())
		}
	})
	return d
}

func (s *sites) run(args ...string) string {
	s.Helper()
	out, err := harness.Run(s.Context(), args...)
	s.must(err)
	return out
}

// try runs a command at a daemon. It splits words at spaces.
func (s *sites) try(d *harness.Daemon, words string, more ...string) (string, error) {
	args := append(append([]string{s.binary}, strings.Fields(words)...), more...)
	out, err := harness.Run(s.Context(), append(args, "--data", d.Data)...)
	if strings.Contains(out, `\x0a`) {
		s.Errorf("weir %s has escaped a line break:\n%s", words, out)
	}
	return out, err
}

func (s *sites) weir(d *harness.Daemon, words string, more ...string) string {
	s.Helper()
	out, err := s.try(d, words, more...)
	testenv.Progress(s.T, "weir %s\n%s", words, out)
	s.must(err)
	return out
}

// follow finds the step of some advice that begins with a text, and runs its command unchanged at
// the daemon that the step names.
func (s *sites) follow(advice, text string) string {
	s.Helper()
	step := regexp.MustCompile(regexp.QuoteMeta(text) + `.*, run on (\w+):\n +weir (.*)`).FindStringSubmatch(advice)
	if step == nil {
		s.Fatalf("no step %q names its computer in:\n%s", text, advice)
	}
	daemons := map[string]*harness.Daemon{"p1": s.p1, "gw1": s.gw1, "gw2": s.gw2}
	return s.weir(daemons[step[1]], step[2])
}

func (s *sites) has(out string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.Fatalf("%q is missing in:\n%s", text, out)
		}
	}
}

func (s *sites) refused(d *harness.Daemon, words string, texts ...string) {
	s.Helper()
	out, err := s.try(d, words)
	if err == nil {
		s.Fatalf("weir %s succeeded:\n%s", words, out)
	}
	s.has(out+err.Error(), texts...)
}

// shows repeats a command until its output has a text.
func (s *sites) shows(d *harness.Daemon, words, text string) {
	s.Helper()
	testenv.Eventually(s.T, text, func() error {
		if out, err := s.try(d, words); !strings.Contains(out, text) {
			return fmt.Errorf("weir %s: %s%v", words, out, err)
		}
		return nil
	})
}

// awaitSuccess repeats a command until it succeeds, and returns its output.
func (s *sites) awaitSuccess(d *harness.Daemon, words string) (out string) {
	s.Helper()
	testenv.Eventually(s.T, "weir "+words+" succeeds", func() (err error) {
		out, err = s.try(d, words)
		return err
	})
	return out
}

func (s *sites) joinSite() { s.weir(s.p1, "cluster site standby gw2 --node p1") }

// loseHome stops gw1. The node would need 15 seconds to notice a kill.
func (s *sites) loseHome() {
	s.must(s.gw1.Stop())
	s.shows(s.p1, "status", "gw1 was stopped")
}

func (s *sites) uri(d *harness.Daemon, volume string) string {
	s.Helper()
	v, err := d.Client.Volume(s.Context(), volume)
	s.must(err)
	return v.Attach.ISCSI
}

// write fills the first MiB of a volume, and waits until the provider has it.
func (s *sites) write(d *harness.Daemon, volume string, pattern int) {
	s.Helper()
	s.run("qemu-io", "-f", "raw", s.uri(d, volume), "-c", fmt.Sprintf("write -P %d 0 1M", pattern))
	s.weir(d, "wait", volume)
}

// holds checks the first MiB of a URI or a file.
func (s *sites) holds(place string, pattern int) {
	s.Helper()
	s.run("qemu-io", "-r", "-U", "-f", "raw", place, "-c", fmt.Sprintf("read -P %d 0 1M", pattern))
}

// serve runs weir failover --serve for gw1/main, and returns the URI of each volume.
func (s *sites) serve(flags ...string) (api.Served, map[string]string) {
	s.Helper()
	out, err := s.try(s.p1, "failover gw1/main --serve --json", flags...)
	s.must(err)
	var f api.Failover
	s.must(json.Unmarshal([]byte(out), &f))
	uris := map[string]string{}
	for _, v := range f.Served.Volumes {
		uris[v.Name] = v.Attach.ISCSI
	}
	return *f.Served, uris
}
