package serve

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const staleInitiator = "iqn.2026-11.example:stale"

// attachedHosts are an NBD client and an initiator that have attached ds under these names. The
// gateway cannot follow the test's process, so they count as hosts on another computer.
type attachedHosts struct {
	*sites
	export, target string
	isid           [6]byte // another attachment of the same initiator is another session
	nbd            *nbdclient.Client
	iscsi          *initiator.Session
}

// withNBD restarts a gateway with an NBD server.
func (s *sites) withNBD(d **harness.Daemon, flags ...string) {
	s.must((*d).Stop())
	spec := (*d).Spec
	spec.Args = append(append(spec.Args, "--nbd", "127.0.0.1:0"), flags...)
	*d = s.start(spec)
}

func newStaleSites(t *testing.T) *sites {
	s := newSites(t)
	s.withNBD(&s.gw1, "--volume", "ds:8M")
	s.withNBD(&s.gw2)
	s.weir(s.gw1, "volume access set ds --sharing on")
	return s
}

// attachHosts follows the printed steps of a gateway.
func (s *sites) attachHosts(d *harness.Daemon) *attachedHosts {
	s.Helper()
	v, err := d.Client.Volume(s.Context(), "ds")
	s.must(err)

	overNBD, err := url.Parse(v.Attach.NBD)
	s.must(err)
	h := &attachedHosts{sites: s, export: overNBD.Path[1:], target: strings.Split(v.Attach.ISCSI, "/")[3]}
	h.isid = [6]byte{0x80}
	binary.BigEndian.PutUint32(h.isid[2:], rand.Uint32())
	s.has(s.weir(d, "volume attach ds --replace --for linux-nbd"), "VOLUME="+h.export)
	s.has(s.weir(d, "volume attach ds --replace --for linux-iscsi"), "-T "+h.target+" ")

	s.must(errors.Join(h.connect(d)))
	return h
}

// connect logs in at a gateway under the names that the hosts know.
func (h *attachedHosts) connect(d *harness.Daemon) (overNBD, overISCSI error) {
	nbd, overNBD := nbdclient.Dial(d.Addresses.NBD, h.export)
	if overNBD == nil {
		h.nbd = nbd
		h.Cleanup(func() { _ = nbd.Close() })
	}

	session, overISCSI := initiator.Dial(h.Context(), d.Addresses.ISCSI, h.target, initiator.Options{Name: staleInitiator, ISID: h.isid})
	if overISCSI == nil {
		h.iscsi = session
		h.Cleanup(func() { _ = session.Close() })
	}
	return overNBD, overISCSI
}

// fill writes a pattern to the first two blocks, one over each protocol.
func (h *attachedHosts) fill(pattern byte) {
	h.Helper()
	block := bytes.Repeat([]byte{pattern}, 4096)
	h.must(h.nbd.WriteAt(block, 0, true))
	h.must(h.iscsi.WriteAt(block, 4096, true))
}

// read checks those blocks over both protocols.
func (h *attachedHosts) read(pattern byte) {
	h.Helper()
	overNBD, overISCSI := make([]byte, 8192), make([]byte, 8192)
	h.must(h.nbd.ReadAt(overNBD, 0))
	h.must(h.iscsi.ReadAt(overISCSI, 0))
	if want := bytes.Repeat([]byte{pattern}, 8192); !bytes.Equal(overNBD, want) || !bytes.Equal(overISCSI, want) {
		h.Fatalf("the hosts read %d over NBD and %d over iSCSI, want %d", overNBD[0], overISCSI[0], pattern)
	}
}

func (h *attachedHosts) logOut() {
	h.Helper()
	h.must(h.nbd.Close())
	h.must(h.iscsi.Logout())
}

// expectRefused checks that neither host gets a session under its old name.
func (h *attachedHosts) expectRefused(d *harness.Daemon) {
	h.Helper()
	if overNBD, overISCSI := h.connect(d); overNBD == nil || overISCSI == nil {
		h.Fatalf("a stale host was admitted: NBD: %v, iSCSI: %v", overNBD, overISCSI)
	}
}

// expectStale checks that the hosts are refused and reported, and that the printed steps give them
// the pattern. It returns the new attachments.
func (h *attachedHosts) expectStale(d *harness.Daemon, pattern byte) *attachedHosts {
	h.Helper()
	for range 3 {
		h.expectRefused(d)
	}

	h.shows(d, "status", "weir volume attach ds --replace --for linux-iscsi")
	h.shows(d, "status", "weir volume attach ds --replace --for linux-nbd")
	h.has(h.weir(d, "status --json"), staleInitiator, "NBD client at 127.0.0.1")
	log, err := os.ReadFile(d.Spec.Log)
	h.must(err)
	if n := bytes.Count(log, []byte("was refused: volume ds has other content")); n != 2 {
		h.Errorf("the refusals of two hosts have caused %d events", n)
	}

	again := h.attachHosts(d)
	again.read(pattern)
	if status := h.weir(d, "status"); strings.Contains(status, "are refused") {
		h.Errorf("the status still names the hosts:\n%s", status)
	}

	h.expectRefused(d) // another program of the same host may still have the old cache
	return again
}

// Hosts that outlive their gateway reach neither the standby site's content through a moved
// address, nor the home gateway after any kind of failback.
//
//weir:extra
func TestStaleHostsAfterFailback(t *testing.T) {
	for _, scope := range []string{"ds", "gw1", "ds --lost"} {
		t.Run(scope, func(t *testing.T) {
			s := newStaleSites(t)
			s.joinSite()
			hosts := s.attachHosts(s.gw1)
			hosts.fill(2)
			s.weir(s.gw1, "wait ds")
			s.must(s.gw1.Kill())

			s.serve("--force")
			s.write(s.gw2, "ds", 7) // other hosts are not affected
			away := hosts.expectStale(s.gw2, 7)
			away.fill(8)
			s.weir(s.gw2, "wait ds")

			s.gw1 = s.start(s.gw1.Spec)
			s.shows(s.gw1, "status", "read-only")
			lost := strings.HasSuffix(scope, "--lost")
			if lost {
				s.must(s.gw2.Stop())
			} else {
				away.logOut()
				s.awaitSuccess(s.p1, "failback "+scope)
			}

			s.awaitSuccess(s.gw1, "failback "+scope+" --yes")
			if lost {
				away.expectRefused(s.gw1)
			}

			hosts.expectRefused(s.gw1)
			s.attachHosts(s.gw1).read(8)
		})
	}
}

// A failback waits for a disconnected host of the standby site. If the operator ends the wait, the
// host cannot follow the volume home.
//
//weir:extra
func TestStaleHostsOfTheStandbySite(t *testing.T) {
	s := newStaleSites(t)
	s.joinSite()
	s.serve("--force")
	hosts := s.attachHosts(s.gw2)
	hosts.fill(2)
	s.must(s.gw2.Kill())
	s.gw2 = s.start(s.gw2.Spec)

	s.shows(s.gw1, "status", "read-only")
	s.awaitSuccess(s.p1, "failback ds --hold")
	s.awaitSuccess(s.gw1, "failback ds --yes")
	done := make(chan error, 1)
	go func() {
		_, err := s.try(s.p1, "failback ds")
		done <- err
	}()

	s.shows(s.p1, "failback ds --status", "weir session forget ds")
	s.weir(s.gw2, "session forget ds")
	<-done // it may have returned when the failback needed that command
	s.shows(s.p1, "failback ds --status", "done")
	hosts.expectStale(s.gw1, 2)
}

// A new computer with the lost gateway's name and configuration serves the surviving hosts neither
// an empty volume, nor the restored one that lacks their last writes.
//
//weir:extra
func TestStaleHostsAtReplacementGateway(t *testing.T) {
	s := newStaleSites(t)
	hosts := s.attachHosts(s.gw1)
	hosts.fill(2)
	s.weir(s.gw1, "wait ds")

	s.must(s.p1.Stop())
	hosts.fill(3)
	s.must(s.gw1.Kill())

	spec := s.gw1.Spec
	spec.Data = s.path("replacement")
	s.gw1 = s.start(spec)
	soon, cancel := context.WithTimeout(t.Context(), 2*time.Second) // the login waits for the cluster
	defer cancel()
	if _, err := initiator.Dial(soon, s.gw1.Addresses.ISCSI, iscsi.IQN("ds"), initiator.Options{}); err == nil {
		t.Fatal("the empty volume is served before the cluster has answered")
	}

	s.p1 = s.start(s.p1.Spec)
	s.shows(s.gw1, "status", "another group")
	hosts.expectRefused(s.gw1)

	s.weir(s.gw1, "group restore main --from gw1/main")
	hosts.expectStale(s.gw1, 2)
}

// readThroughTunnel reads an export like a host behind stunnel. The gateway sees only the name of the
// program that connects.
func (s *sites) readThroughTunnel(d *harness.Daemon, export string) error {
	program, err := exec.LookPath("qemu-io")
	s.must(err)
	tunnel := filepath.Join(s.TempDir(), "stunnel")
	s.must(os.Symlink(program, tunnel))

	_, err = harness.Run(s.Context(), tunnel, "-r", "-f", "raw", "nbd://"+d.Addresses.NBD+"/"+export, "-c", "read 0 4k")
	return err
}

// expectClosedName checks that only the administrator's tools can still use the first name of ds.
func (s *sites) expectClosedName(d *harness.Daemon, pattern int) {
	s.Helper()
	if err := s.readThroughTunnel(d, "ds"); err == nil || !strings.Contains(err.Error(), "must attach it again") {
		s.Errorf("a host that the gateway does not know is not refused: %v", err)
	}
	s.run("qemu-io", "-r", "-f", "raw", "nbd://"+d.Addresses.NBD+"/ds", "-c", fmt.Sprintf("read -P %d 0 4k", pattern))

	v, err := d.Client.Volume(s.Context(), "ds")
	s.must(err)
	s.must(s.readThroughTunnel(d, path.Base(v.Attach.NBD)))
}

// No node knows a host that has attached during an outage.
//
//weir:extra
func TestStaleHostsOfAnOutage(t *testing.T) {
	s := newStaleSites(t)
	s.joinSite()
	s.must(s.p1.Stop())
	s.attachHosts(s.gw1).fill(2)
	s.must(s.gw1.Kill())

	s.p1 = s.start(s.p1.Spec)
	s.awaitSuccess(s.p1, "failover gw1/main --serve --force")
	s.expectClosedName(s.gw2, 1)
}

// A new gateway with a configured volume may replace any gateway that is not running.
//
//weir:extra
func TestStaleHostsAtReplacementWithAnotherName(t *testing.T) {
	s := newSites(t)
	s.withNBD(&s.gw2, "--volume", "ds:8M")
	s.must(s.readThroughTunnel(s.gw2, "ds"))

	s.loseHome()
	spec := s.gateway("gw3")
	spec.Args = append(spec.Args, "--nbd", "127.0.0.1:0", "--volume", "ds:8M")
	s.expectClosedName(s.start(spec), 0)
}

// An older data directory does not know the hosts that have attached since.
//
//weir:extra
func TestStaleHostsAfterOverwriteFromOlderDirectory(t *testing.T) {
	s := newStaleSites(t)
	s.must(s.gw1.Stop())
	s.run("cp", "-a", s.gw1.Data, s.path("older"))

	s.gw1 = s.start(s.gw1.Spec)
	hosts := s.attachHosts(s.gw1)
	hosts.fill(2)
	s.weir(s.gw1, "wait ds")
	s.must(s.gw1.Kill())

	s.must(os.Rename(s.gw1.Data, s.path("newer")))
	s.must(os.Rename(s.path("older"), s.gw1.Data))
	s.gw1 = s.start(s.gw1.Spec)
	s.shows(s.gw1, "status", "weir group overwrite")
	s.weir(s.gw1, "group overwrite main")

	hosts.expectRefused(s.gw1)
	s.expectClosedName(s.gw1, 1)
	s.attachHosts(s.gw1).read(1)
}

// A gateway with its own node has no cluster to ask when its data directory is empty.
func TestStaleHostsAtEmptyDataDirectory(t *testing.T) {
	weir, err := harness.Build(t.Context())
	s := &sites{T: t, binary: weir, dir: t.TempDir()}
	s.must(err)

	spec := harness.Spec{
		Binary: weir,
		Args:   strings.Fields("up --admin 127.0.0.1:0 --nbd 127.0.0.1:0 --iscsi 127.0.0.1:0 --volume ds:1M"),
		Env:    []string{"XDG_CACHE_HOME=" + s.path("cache")},
		Data:   s.path("data"),
		Log:    s.path("up.log"),
	}

	d := s.start(spec)
	s.weir(d, "volume access set ds --sharing on")
	hosts := s.attachHosts(d)
	hosts.fill(2)
	s.must(d.Kill())

	s.must(os.Rename(spec.Data, s.path("unmounted")))
	d = s.start(spec)
	hosts.expectRefused(d)
	s.must(d.Kill())

	// With their data, the hosts continue.
	s.must(os.RemoveAll(spec.Data))
	s.must(os.Rename(s.path("unmounted"), spec.Data))
	d = s.start(spec)
	s.must(errors.Join(hosts.connect(d)))
	hosts.read(2)
}

// Hosts that are only disconnected do not stop a revert, and get neither its result nor a new
// volume with the same name.
//
//weir:extra
func TestStaleHostsAfterRevertAndDeletion(t *testing.T) {
	s := newStaleSites(t)
	s.weir(s.gw1, "snapshot create ds@good")
	hosts := s.attachHosts(s.gw1)
	hosts.fill(2)
	s.must(s.gw1.Kill())

	s.gw1 = s.start(s.gw1.Spec)
	s.awaitSuccess(s.gw1, "restore ds --at good --yes")
	s.must(s.gw1.Kill())
	s.gw1 = s.start(s.gw1.Spec)
	again := hosts.expectStale(s.gw1, 1)

	s.weir(s.gw1, "volume delete ds --drop-sessions --yes")
	s.weir(s.gw1, "volume create ds 8M")
	s.weir(s.gw1, "volume access set ds --sharing on")
	again.expectRefused(s.gw1)
	s.attachHosts(s.gw1).read(0)
}

// The host of a snapshot or clone reconnects after a crash, but not to another one with that name.
//
//weir:extra
func TestStaleHostsOfPointsAndClones(t *testing.T) {
	s := newStaleSites(t)
	exports := []string{"ds@noon", "ds@test"}
	attach := func(export string) error {
		host, err := nbdclient.Dial(s.gw1.Addresses.NBD, export)
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = host.Close() })
		return host.ReadAt(make([]byte, 4096), 0)
	}

	s.weir(s.gw1, "snapshot create ds@noon")
	s.weir(s.gw1, "snapshot serve ds@noon --writable --name test")
	for range 2 {
		for _, export := range exports {
			testenv.Eventually(t, export+" is served", func() error { return attach(export) })
		}
		s.must(s.gw1.Kill())
		s.gw1 = s.start(s.gw1.Spec)
	}

	s.awaitSuccess(s.gw1, "clone delete test --yes")
	s.awaitSuccess(s.gw1, "snapshot delete ds@noon --yes")
	s.attachHosts(s.gw1).fill(2)
	s.weir(s.gw1, "snapshot create ds@noon")
	s.weir(s.gw1, "snapshot serve ds@noon --writable --name test")
	s.weir(s.gw1, "snapshot serve ds@noon --writable --name other")
	s.must(attach("ds@other"))

	for _, export := range exports {
		if err := attach(export); err == nil || !strings.Contains(err.Error(), "another point or clone") {
			t.Errorf("the host of the earlier %s is not refused: %v", export, err)
		}
		s.weir(s.gw1, "session forget "+export)
		s.must(attach(export))
	}
}

// The names stay valid at a gateway that has every write, and for hosts that have logged out.
//
//weir:extra
func TestPlannedMoveKeepsNames(t *testing.T) {
	for _, move := range []string{"handover", "cutover", "stop"} {
		t.Run(move, func(t *testing.T) {
			s := newStaleSites(t)
			s.joinSite()
			hosts := s.attachHosts(s.gw1)
			hosts.fill(2)
			s.weir(s.gw1, "wait ds")

			switch move {
			case "handover":
				s.weir(s.p1, "group grant gw1/main --to gw2")
				s.weir(s.gw2, "group restore --from gw1/main")
			case "cutover":
				s.weir(s.gw1, "migrate start")
				s.weir(s.gw1, "migrate cutover")
				s.weir(s.p1, "group grant gw1/main --to gw2")
				s.weir(s.gw2, "group restore --from gw1/main --disk ds="+s.path("standby/ds.img"))
			case "stop":
				hosts.logOut()
				s.loseHome()
				s.serve()
			}

			testenv.Eventually(t, "the gateway has loaded the settings", func() error {
				rules, err := s.gw2.Client.Access(t.Context(), "ds")
				if err == nil && !rules.Sharing {
					err = api.ErrUnavailable
				}
				return err
			})

			s.must(errors.Join(hosts.connect(s.gw2)))
			hosts.read(2)
		})
	}
}

// One host's write makes another one stale that has lost its connection, over either protocol.
func TestStaleHostsAfterAnotherWriter(t *testing.T) {
	s := newStaleSites(t)
	hosts := s.attachHosts(s.gw1)
	hosts.fill(2)
	s.must(s.gw1.Kill())

	s.gw1 = s.start(s.gw1.Spec)
	overNBD, err := nbdclient.Dial(s.gw1.Addresses.NBD, hosts.export)
	s.must(err)
	s.must(overNBD.WriteAt(make([]byte, 4096), 0, true)) // while the volume is shared

	s.weir(s.gw1, "volume access set ds --sharing off")
	s.must(errors.Join(overNBD.WriteAt(make([]byte, 4096), 0, true), overNBD.Close()))

	if _, overISCSI := hosts.connect(s.gw1); overISCSI == nil {
		t.Error("the initiator is admitted after a write over NBD")
	}
}

// A gateway that was failed over while it was down asks a slow cluster before it admits a host. One
// that is current serves its hosts without the cluster.
//
//weir:extra
func TestLoginAwaitsTheCluster(t *testing.T) {
	s := newStaleSites(t)
	s.joinSite()
	hosts := s.attachHosts(s.gw1)
	hosts.fill(2)
	s.weir(s.gw1, "wait ds")

	signalNode := func(signal syscall.Signal) { s.must(syscall.Kill(s.p1.PID(), signal)) }
	defer signalNode(syscall.SIGCONT)
	s.must(s.gw1.Kill())
	signalNode(syscall.SIGSTOP)
	s.gw1 = s.start(s.gw1.Spec)
	s.must(errors.Join(hosts.connect(s.gw1)))
	hosts.read(2)

	s.must(s.gw1.Kill())
	signalNode(syscall.SIGCONT)
	s.serve("--force")

	signalNode(syscall.SIGSTOP)
	s.gw1 = s.start(s.gw1.Spec)
	defer time.AfterFunc(300*time.Millisecond, func() { _ = syscall.Kill(s.p1.PID(), syscall.SIGCONT) }).Stop()
	if _, err := nbdclient.Dial(s.gw1.Addresses.NBD, hosts.export); err == nil {
		t.Error("the host is admitted to the outdated volume")
	}
}
