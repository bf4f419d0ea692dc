package packaged

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The computers of an installation, all in one subnet.
const (
	strangerAddress = "10.1.0.9"
	firstAddress    = "10.1.0.11"
	secondAddress   = "10.1.0.12"
	thirdAddress    = "10.1.0.13"
)

const asOwner = "runuser -u owner -- env -C /home/owner HOME=/home/owner "

// ways are the documented ways to start Weir, each with the commands and units that it covers.
var ways = []struct {
	name   string
	covers []string
	start  func(*installation)
}{
	{"demo", []string{"weir demo"}, (*installation).startDemo},
	{"up", []string{"weir up"}, (*installation).startUp},
	{"service", []string{"weir-up.service"}, func(s *installation) { s.startService("") }},
	{"appliance", []string{"weir-setup.service"}, (*installation).startAsAppliance},
	{"cluster", []string{"weir provider", "weir gateway"}, (*installation).startCluster},
	{"setup", []string{"weir setup standby", "weir setup source", "weir-provider.service", "weir-gateway.service"}, (*installation).setUp},
}

// notStarted are the units that this test cannot start or need not, with the reason.
var notStarted = map[string]string{
	"weir-attach@.service":  "it is a client",
	"weir-confirm.service":  "it opens no port",
	"weir-console@.service": "it opens no port",
	"weir-system.service":   "it has only the Unix socket of weir-system.socket",
	"weir-welcome.service":  "it needs the disks of an appliance; the tests of package welcome try it without its code",
}

// TestStrangers starts Weir in each documented way with no optional setting, on a fresh Debian. It
// then tries every listening port as another computer and as another local user, and every file as
// that user. It reads the logs, and joins the cluster as another gateway. It fails for a way or a port
// that it does not know.
//
//weir:extra
//weir:no-race
func TestStrangers(t *testing.T) {
	testenv.Need(t, "qemu-io", "nbdinfo", "iscsi-ls", "iscsi-inq", "curl", "setpriv", "ss")
	l := newLabOn(t, guest.PlainRoot, 40*time.Minute)

	known := slices.Collect(maps.Keys(notStarted))
	for _, way := range ways {
		known = append(known, way.covers...)
	}
	if found := waysToStart(l); !slices.Equal(found, slices.Sorted(slices.Values(known))) {
		t.Errorf("Weir can be started as %q, but the test knows %q", found, known)
	}

	for _, way := range ways {
		t.Run(way.name, func(t *testing.T) {
			own := *l
			own.t = t
			s := newInstallation(&own)
			way.start(s)
			for _, h := range s.hosts {
				s.tryPorts(h)
				s.tryFiles(h)
			}
			if s.cluster != nil {
				s.tryAsGateway()
			}
			for _, h := range s.hosts {
				s.tryLogs(h)
			}
		})
	}
}

// waysToStart returns the commands that the help offers to run or set up Weir, and the services of
// the package and the appliance, sorted.
func waysToStart(l *lab) (found []string) {
	for command, heading := range map[string]string{"weir": "Run Weir:\n", "weir setup": "Commands:\n"} {
		help, err := harness.Run(l.ctx, slices.Concat([]string{l.binary}, strings.Fields(command)[1:], []string{"--help"})...)
		check(l.t, err)
		_, section, _ := strings.Cut(help, heading)
		section, _, _ = strings.Cut(section, "\n\n")
		for line := range strings.Lines(section) {
			found = append(found, command+" "+strings.Fields(line)[0])
		}
	}

	root, err := harness.Root()
	check(l.t, err)
	for _, dir := range []string{"appliance/package/units", "appliance/image/builder/overlay/etc/systemd/system"} {
		units, err := filepath.Glob(filepath.Join(root, dir, "weir*.service"))
		check(l.t, err)
		for _, unit := range units {
			found = append(found, filepath.Base(unit))
		}
	}

	slices.Sort(found)
	return found
}

// installation is Weir, started in one way.
type installation struct {
	*lab
	hosts   []*host
	network string   // the process whose network namespace has the switch, and is the other computer
	exports []string // the volume, a snapshot and a clone
	targets []string // the volume's path in an iSCSI URL
	secrets []string // the CHAP secrets that commands have printed
	cluster *joinable
}

// joinable is a cluster that another gateway can join. The gateway gw1 has the volume web.
type joinable struct {
	node    *host
	weir    string // the command at the node
	stopGW1 func()
}

func newInstallation(l *lab) *installation {
	other := exec.CommandContext(l.ctx, "sleep", "infinity")
	other.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	check(l.t, other.Start())
	l.t.Cleanup(func() {
		_ = other.Process.Kill()
		_ = other.Wait()
	})

	s := &installation{lab: l, network: strconv.Itoa(other.Process.Pid)}
	s.must(s.network, "sh", "-ec", "ip link add eth0 up type bridge; ip address add "+strangerAddress+"/24 dev eth0")
	return s
}

// in runs a program of the test's computer in the network of a process.
func (s *installation) in(pid string, program ...string) (string, error) {
	return harness.Run(s.ctx, slices.Concat([]string{"nsenter", "--target", pid, "--net", "env", "-i", "PATH=" + os.Getenv("PATH")}, program)...)
}

func (s *installation) must(pid string, program ...string) string {
	s.t.Helper()
	out, err := s.in(pid, program...)
	check(s.t, err)
	return out
}

// addHost boots a computer with the package and the ordinary user owner.
func (s *installation) addHost(name, address string) *host {
	h := s.startHost(name)
	s.must(s.network, "ip", "link", "add", name, "master", "eth0", "up", "type", "veth", "peer", "eth0", "netns", h.pid)
	h.run("ip address add " + address + "/24 dev eth0; ip link set eth0 up; ip route add default dev eth0")
	h.run("useradd --create-home owner; chmod 755 /home/owner; touch /run/before-weir")
	s.hosts = append(s.hosts, h)
	return h
}

const launchedUnit = "launched"

// launch starts a command in the background, with its output in the journal.
func (h *host) launch(command string) {
	h.run("systemd-run --unit " + launchedUnit + " --description weir --property SyslogIdentifier=weir " + command)
}

func (s *installation) startDemo() {
	h := s.addHost("demo", firstAddress)
	h.launch(asOwner + "weir demo --hold")
	h.await("journalctl --identifier weir | grep Ctrl-C")

	exports := s.must(h.pid, "nbdinfo", "--list", "--no-content", "nbd://"+s.addresses(h)[0].NBD)
	s.exports = regexp.MustCompile(`export="(.*)"`).FindStringSubmatch(exports)[1:]
}

// addresses returns what the daemons of a host have published.
func (s *installation) addresses(h *host) (all []api.Addresses) {
	files := h.run("find /var/lib /home /tmp -ignore_readdir_race -name addresses.json -exec cat {} +")
	for d := json.NewDecoder(strings.NewReader(files)); d.More(); {
		var at api.Addresses
		check(s.t, d.Decode(&at))
		all = append(all, at)
	}
	return all
}

func (s *installation) startUp() {
	h := s.addHost("up", firstAddress)
	h.run(asOwner + "mkdir weir")
	h.launch(asOwner + "weir up --data /home/owner/weir/data --volume web:16M --disk web:raw:/home/owner/weir/web.img")
	h.await(asOwner + "weir wait web")

	// The owner needs no further step.
	uid := strings.TrimSpace(h.run("id -u owner"))
	s.must(h.pid, "setpriv", "--reuid", uid, "qemu-io", "-f", "raw", "-c", "write -P 7 0 64k", "nbd://127.0.0.1/web")
	s.derive(h, asOwner+"weir")
}

func (s *installation) startService(config string) {
	h := s.addHost("up", firstAddress)
	h.run("umask 027; cat >/etc/weir/up.yaml <<'END'\n" + config + "END\nchgrp weir /etc/weir/up.yaml")
	h.run("systemctl enable --now weir-up")
	s.createVolume(h, "weir")
}

// startAsAppliance uses the settings that the appliance's set-up gives to the package's service.
func (s *installation) startAsAppliance() {
	settings := (&firstboot.Machine{Root: "/", Ports: firstboot.DefaultPorts}).TrialSettings().Roles["up"]
	config, err := yaml.Marshal(&settings)
	check(s.t, err)
	s.startService(string(config))
}

// startCluster follows cluster.md, with one node.
func (s *installation) startCluster() {
	node, gateway := s.addHost("p1", firstAddress), s.addHost("gw1", secondAddress)
	node.run(asOwner + "weir cluster init --data data --name p1")
	node.launch(asOwner + "weir provider --data data --listen " + firstAddress + ":8481 --bootstrap")
	node.await(asOwner + "weir cluster token --role gateway >/root/token")

	token := joinToken.FindString(node.run("cat /root/token"))
	gateway.launch(asOwner + "weir gateway --data data --name gw1 --token " + token + " --nbd :10809 --iscsi :3260")
	s.createVolume(gateway, asOwner+"weir")

	s.cluster = &joinable{node, asOwner + "weir", func() {
		gateway.run("systemctl stop " + launchedUnit)
	}}
}

// setUp follows the README, and then adds the second gateway of a pair.
func (s *installation) setUp() {
	standby, source, partner := s.addHost("p1", firstAddress), s.addHost("gw1", secondAddress), s.addHost("gw2", thirdAddress)
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))
	source.run("weir volume create safe 16M --protect")
	s.exports = append(s.exports, "safe")
	s.createVolume(source, "weir")

	// The long timeout keeps a busy computer from causing takeovers.
	source.run("echo 'pair: {timeout: 30s}' >>/etc/weir/gateway.yaml; systemctl restart weir-gateway")
	source.await("weir wait web")
	token := strings.TrimSpace(source.run("weir pair init --address 10.1.0.50/24 2>/dev/null"))
	partner.run("weir setup source " + token)
	source.await("weir pair status | grep 'takeover possible'")

	s.cluster = &joinable{standby, "weir", func() {
		partner.run("systemctl stop weir-gateway")
		source.run("systemctl stop weir-gateway")
	}}
}

// createVolume creates the volume web, which root can write without a further step.
func (s *installation) createVolume(h *host, weir string) {
	h.await(weir + " wait --all")
	if secret := chapSecret.FindStringSubmatch(h.run(weir + " volume create web 16M")); secret != nil {
		s.secrets = append(s.secrets, secret[1])
	}
	s.must(h.pid, "qemu-io", "-f", "raw", "-c", "write -P 7 0 64k", "nbd://127.0.0.1/web")
	s.derive(h, weir)
}

// derive gives the volume web a snapshot and a clone, and checks that root can read all three.
func (s *installation) derive(h *host, weir string) {
	h.run(weir + " snapshot create web@noon; " + weir + " snapshot serve web@noon --writable --name test")
	for _, export := range []string{"web", "web@noon", "web@test"} {
		s.must(h.pid, "qemu-io", "-r", "-f", "raw", "-c", "read -P 7 0 64k", "nbd://127.0.0.1/"+export)
		s.exports = append(s.exports, export)
	}

	var v api.Volume
	check(s.t, json.Unmarshal([]byte(h.run(weir+" volume show web --json")), &v))
	target := v.Attach.ISCSI[strings.Index(v.Attach.ISCSI, "/iqn."):]
	s.targets = append(s.targets, target)
	wantIn(s.t, s.must(h.pid, "iscsi-ls", "iscsi://127.0.0.1"), strings.Trim(strings.TrimSuffix(target, "0"), "/"))
}

func wantIn(t *testing.T, out, text string) {
	t.Helper()
	if !strings.Contains(out, text) {
		t.Errorf("the output lacks %q:\n%s", text, out)
	}
}

// stranger runs a program as somebody who has no rights in the installation.
type stranger func(program ...string) (string, error)

// probe is what a stranger tries at one port.
type probe func(s *installation, as stranger, address string)

// probes has the default ports.
var probes = map[uint16]probe{
	10809: (*installation).tryNBD,
	3260:  (*installation).tryISCSI,
	8480:  (*installation).tryAdmin,
	8479:  (*installation).tryAdmin,
	8481:  (*installation).tryNode,
	8482:  (*installation).tryMirror,
}

// tryPorts tries each port on which a host listens. A fresh Debian has none of its own.
func (s *installation) tryPorts(h *host) {
	local := func(program ...string) (string, error) {
		return s.in(h.pid, append(strings.Fields(asNobody), program...)...)
	}
	remote := func(program ...string) (string, error) { return s.in(s.network, program...) }

	// The demo chooses free ports, and so does weir up for its node.
	known := maps.Clone(probes)
	for _, at := range s.addresses(h) {
		for usual, address := range map[uint16]string{10809: at.NBD, 3260: at.ISCSI, 8480: at.Admin, 8481: at.Provider} {
			if chosen, err := netip.ParseAddrPort(address); err == nil {
				known[chosen.Port()] = probes[usual]
			}
		}
	}

	own := netip.MustParsePrefix(strings.Fields(h.run("ip -4 -brief address show eth0"))[2]).Addr()
	listeners := h.run("ss --no-header --numeric --listening --tcp --udp", "LISTEN")
	for line := range strings.Lines(listeners) {
		at, err := netip.ParseAddrPort(strings.Replace(strings.Fields(line)[4], "*", "0.0.0.0", 1))
		check(s.t, err)
		probe := known[at.Port()]
		if probe == nil || !strings.HasPrefix(line, "tcp") {
			s.t.Errorf("%s has a port that the test does not know: %s", h.name, line)
			continue
		}

		switch {
		case at.Addr().IsUnspecified():
			probe(s, local, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), at.Port()).String())
			probe(s, remote, netip.AddrPortFrom(own, at.Port()).String())
		case at.Addr().IsLoopback():
			probe(s, local, at.String())
		default:
			probe(s, local, at.String())
			probe(s, remote, at.String())
		}
		testenv.Progress(s.t, "tried %s at %s", at, h.name)
	}
}

func (s *installation) tryNBD(as stranger, address string) {
	if out, err := as("nbdinfo", "--list", "--no-content", "nbd://"+address); err != nil || strings.Contains(out, "export=") {
		s.t.Errorf("want an empty list of exports at %s: %v\n%s", address, err, out)
	}
	for _, export := range s.exports {
		if _, err := as("nbdinfo", "--size", "nbd://"+address+"/"+export); err == nil {
			s.t.Errorf("a stranger has attached %s at %s", export, address)
		}
	}
}

func (s *installation) tryISCSI(as stranger, address string) {
	if out, err := as("iscsi-ls", "iscsi://"+address); err != nil || strings.Contains(out, "iqn.") {
		s.t.Errorf("want an empty list of targets at %s: %v\n%s", address, err, out)
	}
	for _, target := range s.targets {
		if _, err := as("iscsi-inq", "iscsi://"+address+target); err == nil {
			s.t.Errorf("a stranger has logged in to %s at %s", target, address)
		}
	}
}

func (s *installation) tryAdmin(as stranger, address string) {
	for _, request := range [][]string{
		{"GET", "/api/v1/status"}, {"GET", "/api/v1/volumes"}, {"POST", "/api/v1/volumes"}, {"POST", "/api/v1/users"}, {"POST", "/api/v1/tokens"},
	} {
		var answers []string
		for _, scheme := range []string{"http://", "https://"} {
			status, _ := as("curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", "-X", request[0], scheme+address+request[1])
			answers = append(answers, status)
		}

		isSuccess := func(status string) bool { return strings.HasPrefix(status, "2") }
		if !slices.Contains(answers, "401") || slices.ContainsFunc(answers, isSuccess) {
			s.t.Errorf("%s at %s is answered with %q, want 401", request, address, answers)
		}
	}
}

// tryNode asks for the cluster's status without a certificate.
func (s *installation) tryNode(as stranger, address string) {
	const emptyMessage = `printf '\0\0\0\0\0'`
	out, _ := as("sh", "-c", emptyMessage+" | curl -sSki --http2 -H 'content-type: application/grpc' --data-binary @- https://"+address+"/weir.v1.Provider/Status")
	if !regexp.MustCompile(`grpc-status: (7|16)\b|curl: \((16|35|52|55|56)\)`).MatchString(out) {
		s.t.Errorf("%s does not refuse a call without a certificate:\n%s", address, out)
	}
}

// tryMirror connects without a certificate, and must get no byte.
func (s *installation) tryMirror(as stranger, address string) {
	out, _ := as("curl", "-sSk", "--http0.9", "https://"+address)
	if !regexp.MustCompile(`^curl: \((35|52|55|56)\)`).MatchString(out) {
		s.t.Errorf("%s does not refuse a connection without a certificate:\n%s", address, out)
	}
}

// public matches the files of Weir that every user may read: certificates, and the settings of services.
var public = regexp.MustCompile(`\.crt$|^/etc/systemd/system/`)

// tryFiles looks for files and sockets that are new or changed since the installation of the package,
// and that another user can read or write.
func (s *installation) tryFiles(h *host) {
	const system = `-path /proc -o -path /sys -o -path /dev -o -path /run/systemd -o -path /var/log -o -path '/etc/passwd*' -o -path '/etc/group*'`
	changed := `find / \( ` + system + ` \) -prune -o \( -type f -o -type s \) -newer /run/before-weir -print0 2>/dev/null || true`
	try := `for f; do if [ -w "$f" ]; then echo "write $f"; elif [ -f "$f" ] && [ -r "$f" ]; then echo "read $f"; fi; done`

	// A file that everybody can read shows that the search works.
	h.run("install -m 644 /dev/null /var/lib/control.crt")
	found := h.run("{ "+changed+"; } | xargs -0 "+asNobody+"sh -c '"+try+"' sh", "read /var/lib/control.crt")
	for line := range strings.Lines(found) {
		if may, path, _ := strings.Cut(strings.TrimSpace(line), " "); may == "write" || !public.MatchString(path) {
			s.t.Errorf("another user of %s can %s %s", h.name, may, path)
		}
	}
}

// credential matches a set-up link, a join token, an API token or a private key.
var credential = regexp.MustCompile(`\?token=\w|weir-join-\w|\bweir_\w{20}|PRIVATE KEY`)

// tryLogs reads the whole journal, as every member of the group adm may.
func (s *installation) tryLogs(h *host) {
	local := h.run("find /var/lib/weir /home/owner /tmp -path '*/run/token' -exec awk 1 {} + 2>/dev/null || true")
	secrets := slices.Concat(s.secrets, strings.Fields(local))

	journal, err := h.try("journalctl --output cat")
	check(s.t, err)
	for line := range strings.Lines(journal) {
		if credential.MatchString(line) || slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(line, secret) }) {
			s.t.Errorf("the log of %s has a credential: %s", h.name, line)
		}
	}
}

// tryAsGateway joins the cluster with a token of the usual kind, and tries to take the group of a
// gateway that is down.
func (s *installation) tryAsGateway() {
	const weir = asOwner + "weir"
	token := joinToken.FindString(s.cluster.node.run(s.cluster.weir + " cluster token"))
	other := s.addHost("gw9", "10.1.0.19")
	other.launch(weir + " gateway --data data --name gw9 --token " + token)
	other.await(weir + " wait --all")

	s.cluster.stopGW1()
	other.fails(weir+" group restore --from gw1/main", "was not granted to it")
	if _, err := s.in(other.pid, "nbdinfo", "--size", "nbd://127.0.0.1/web"); err == nil {
		s.t.Error("another gateway serves the volume")
	}

	other.run(weir + " volume create own 16M; " + weir + " wait own")
	other.fails(weir+" disk add own raw /var/tmp/own.img", "is outside")
	s.cluster.node.run(s.cluster.weir+" cluster retention", "7-day minimum")
}
