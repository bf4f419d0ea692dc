package operator

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// markAt is the offset of the byte that tells the states of the VM's disk apart.
const markAt = 1 << 20

// sites is the VM web, which gateway gw1 protects at home, and node p1 with gateway dr and the plan shop at the standby site. Each site
// has its own libvirt.
type sites struct {
	t       *testing.T
	binary  string
	dir     string
	daemons map[string]*harness.Daemon
	hosts   map[string]*virttest.Daemon // home and standby
	words   *strings.Replacer           // expands the capital words of a step

	written  byte               // the latest mark
	atHome   byte               // the mark that the image at home had after the last step
	replaced map[byte]time.Time // when that image was first seen without a mark that it had
}

func startSites(t *testing.T) *sites {
	testenv.Need(t, "qemu-img", "qemu-nbd")
	binary, err := harness.Build(t.Context())
	s := &sites{t: t, binary: binary, dir: t.TempDir(), daemons: map[string]*harness.Daemon{}, replaced: map[byte]time.Time{},
		hosts: map[string]*virttest.Daemon{"home": virttest.Start(t), "standby": virttest.Start(t)}}
	s.must(err)
	home, listen := s.hosts["home"], testenv.Address(t)
	s.words = strings.NewReplacer("DIR", s.dir, "LISTEN", listen, "NBD", testenv.Address(t), "STANDBY", s.hosts["standby"].URI, "SCRATCH", s.hosts["standby"].Dir+":256M",
		"AT-HOME", "--every 1s --standby "+s.path("disks")+" --libvirt "+home.URI+" --scratch "+home.Dir+":256M")
	for name, text := range map[string]string{
		"p1.yaml":   s.words.Replace("hypervisors: {kvm1: {libvirt: \"STANDBY\"}}\ndisk_places: [DIR/disks]\nalerts: {rules: {two_copies: {for: 1s}}}\n"),
		"shop.yaml": "name: shop\nsteps: [{machine: web}]\n",
		"web.raw":   "",
	} {
		s.must(os.WriteFile(s.path(name), []byte(text), 0o600))
	}
	s.must(os.Truncate(s.path("web.raw"), 2*markAt))
	s.must(os.Mkdir(s.path("disks"), 0o700))
	s.must(exec.Command(binary, "cluster", "init", "--out", s.path("certs"), "--nodes", node, "--gateways", "gw1,dr").Run())
	t.Cleanup(s.stop)
	const gateway = "gateway --providers LISTEN --nbd 127.0.0.1:0 --iscsi off"
	for _, d := range [][2]string{{node, "provider --bootstrap --listen LISTEN --serve-nbd NBD --config DIR/p1.yaml"}, {"gw1", gateway + " --takeover"}, {"dr", gateway}} {
		s.start(d[0], harness.Spec{Binary: binary, Args: strings.Fields(s.words.Replace(d[1] + " --admin 127.0.0.1:0 --certs DIR/certs/" + d[0])),
			Data: s.path(d[0]), Log: s.path(d[0] + ".log"), Env: []string{"XDG_CACHE_HOME=" + s.path("cache")}, MayFail: true})
	}
	home.Define(t, s.words.Replace(`<domain type='qemu'><name>web</name><memory unit='MiB'>32</memory><os><type>hvm</type></os><features><acpi/></features>
<devices><disk type='file'><driver type='raw'/><source file='DIR/web.raw'/><target dev='vda'/></disk></devices></domain>`))
	s.tell(`home start web
		gw1 protect vm web AT-HOME
		p1 machine show web ~ state protected
		gw1 snapshot create web@first
		p1 recovery set DIR/shop.yaml = is ready`)
	return s
}

func (s *sites) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sites) path(name string) string { return filepath.Join(s.dir, name) }

func (s *sites) start(name string, spec harness.Spec) {
	d, err := spec.Start(s.t.Context())
	s.must(err)
	s.daemons[name] = d
}

func (s *sites) stop() {
	for name, d := range s.daemons {
		if s.t.Failed() {
			s.t.Logf("%s:\n%s", name, d.LogTail())
		}
		d.Client.Close()
		_ = d.Kill() // fails only if it has ended
	}
}

// do runs a step, and returns its output with single spaces between the words. A step is one of these:
//
//	kill DAEMON, boot DAEMON   ends a daemon, or starts it unless it runs
//	write                      a guest's write, in each copy that runs
//	HOST ARGUMENTS             virsh at home or at the standby site
//	DAEMON ARGUMENTS           weir, which is interrupted if it waits for too long
func (s *sites) do(step string) (out string, err error) {
	words := strings.Fields(s.words.Replace(step))
	switch who, args := words[0], words[1:]; who {
	case "kill":
		err = s.daemons[args[0]].Kill()
	case "boot":
		if d := s.daemons[args[0]]; !d.Alive() {
			d.Client.Close()
			s.start(args[0], d.Spec)
		}
	case "write":
		for _, host := range s.running() {
			s.written++
			out, err = s.hosts[host].TryVirsh("qemu-monitor-command", "web", "--hmp",
				fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P %d %d 4096"`, s.written, markAt))
		}
	case "home", "standby":
		out, err = s.hosts[who].TryVirsh(args...)
	default:
		if !s.daemons[who].Alive() && args[0] != "provider" {
			return "", fmt.Errorf("%s is not running", who)
		}
		ctx, cancel := context.WithTimeout(s.t.Context(), *patience)
		defer cancel()
		var text []byte
		text, err = exec.CommandContext(ctx, s.binary, append(args, "--data", s.path(who))...).CombinedOutput()
		out = string(text)
	}
	return strings.Join(strings.Fields(out), " "), err
}

// running returns the hosts on which the VM runs.
func (s *sites) running() (hosts []string) {
	for _, name := range []string{"home", "standby"} {
		if s.hosts[name].Virsh(s.t, "list", "--name", "--state-running") != "" {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// tell runs the steps of a story, one on each line. A step must succeed, unless its line ends in one of these:
//
//	= TEXT   it succeeds and prints TEXT
//	! TEXT   it fails and prints TEXT
//	~ TEXT   it is repeated until it prints TEXT
//
// The line "check" checks the invariants.
func (s *sites) tell(story string) {
	s.t.Helper()
	for line := range strings.Lines(story) {
		step, want, how := strings.TrimSpace(line), "", ""
		for _, sign := range []string{" = ", " ! ", " ~ "} {
			if before, after, found := strings.Cut(step, sign); found {
				step, want, how = before, after, sign
			}
		}
		attempt := func() error {
			if out, err := s.do(step); !strings.Contains(out, want) || how != " ~ " && (err != nil) != (how == " ! ") {
				return fmt.Errorf("%s%s%s: %v: %s", step, how, want, err, out)
			}
			return nil
		}
		switch testenv.Progress(s.t, "%s", step); {
		case step == "check":
			s.must(s.check())
		case how == " ~ ":
			s.must(s.await(attempt))
		default:
			s.must(attempt())
		}
	}
}

// await is like eventually, for a check that starts processes.
func (s *sites) await(check func() error) error {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	return eventually(s.t.Context(), func() error {
		err := check()
		if err != nil {
			<-tick.C
		}
		return err
	})
}
