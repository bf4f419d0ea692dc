package serve

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/iscsi/scsi"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// login logs in at an iSCSI URI, and waits for the unit to be ready.
func (s *sites) login(uri, host string) (*initiator.Session, error) {
	u, err := url.Parse(uri)
	s.must(err)
	session, err := initiator.Dial(s.Context(), u.Host, strings.Split(u.Path, "/")[1], initiator.Options{Name: "iqn.2026-11.example:" + host})
	if err == nil {
		s.Cleanup(func() { _ = session.Close() })
	}
	return session, err
}

// identifiers returns the VPD page by which multipath software merges units.
func (s *sites) identifiers(session *initiator.Session) []byte {
	page := make([]byte, 255)
	r, err := session.Command([]byte{0x12, 1, 0x83, 0, 255, 0}, nil, page)
	s.must(errors.Join(err, r.Err()))
	return page[4:16] // the NAA name
}

func notReady(err error) bool {
	var status *initiator.StatusError
	return errors.As(err, &status) && status.Code() == scsi.NotReadyManual
}

// After a failover, no host reads the old content at home: not in a session that exists, not in a
// new one, and not after a restart of the gateway. An operator reads the unsent writes under
// another identity. Other hosts use the old names after the failback.
func TestOutdatedVolumeIsNoPath(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "nbdcopy")
	s := newSites(t)
	s.joinSite()
	nbd := testenv.Address(t)
	s.must(s.gw1.Stop())
	spec := s.gw1.Spec
	spec.Args = append(spec.Args, "--nbd", nbd, "--epoch", "1h")
	s.gw1 = s.start(spec)
	s.weir(s.gw1, "volume access set ds --sharing on")
	s.weir(s.gw1, "wait ds")
	home := s.uri(s.gw1, "ds")
	block := make([]byte, 4096)

	overISCSI, err := s.login(home, "a")
	s.must(err)
	identity := s.identifiers(overISCSI)
	overNBD, err := nbdclient.Dial(nbd, "ds")
	s.must(err)
	defer func() { _ = overNBD.Close() }()

	s.must(overNBD.ReadAt(block, 0))
	s.must(overISCSI.WriteAt(bytes.Repeat([]byte{9}, 4096), 1<<20, true)) // its epoch does not end by itself

	out := s.weir(s.p1, "failover gw1/main --serve --force")
	s.has(s.follow(out, "to print the steps for the hosts"), "Remove the old attachment", "--logout", "-o delete", "multipathd disablequeueing")
	s.write(s.gw2, "ds", 2)
	s.refused(s.gw1, "wait ds") // the gateway learns of the failover when it tries to send its write
	s.shows(s.gw1, "status", "read-only")

	if err := overISCSI.ReadAt(block, 0); !notReady(err) {
		t.Errorf("a read in an existing iSCSI session: %v", err)
	}
	if overNBD.ReadAt(block, 0) == nil {
		t.Error("an existing NBD connection reads old data")
	}

	for _, restart := range []bool{false, true} {
		if restart { // without the node, the gateway has only its own record of the failover
			s.must(errors.Join(s.gw1.Kill(), s.p1.Stop()))
			s.gw1 = s.start(spec)
		}

		s.expectClosed(home)
		if _, err := s.login(home, "a"); !notReady(err) {
			t.Errorf("an initiator that reconnects: %v", err)
		}
		if targets, err := initiator.Discover(t.Context(), s.gw1.Addresses.ISCSI, initiator.Options{}); err != nil || len(targets) > 0 {
			t.Errorf("discovery lists %v (%v)", targets, err)
		}
		if _, err := nbdclient.Dial(nbd, "ds"); err == nil {
			t.Error("an NBD host can reconnect")
		}

		_, err = harness.Run(t.Context(), "sh", "-c", "echo quit | qemu-system-x86_64 -m 16 -display none -S -monitor stdio -drive format=raw,file=nbd://"+nbd+"/ds")
		if err == nil || !strings.Contains(err.Error(), "ds@"+api.UnsentPoint) {
			t.Errorf("the start of a VM: %v", err)
		}

		var steps api.AttachSteps
		s.must(json.Unmarshal([]byte(s.weir(s.gw1, "volume attach ds@_unsent --json")), &steps))
		for _, place := range []string{steps.ISCSI, steps.NBD, "nbd://" + nbd + "/ds"} {
			s.holds(place, 1)
			s.run("qemu-io", "-r", "-f", "raw", place, "-c", "read -P 9 1M 4k")
		}

		s.run("nbdcopy", "--connections=4", "--threads=4", "nbd://"+nbd+"/ds", s.path("copy.img"))
		s.holds(s.path("copy.img"), 1)
		operator, err := s.login(steps.ISCSI, "operator")
		s.must(err)

		if bytes.Equal(s.identifiers(operator), identity) || operator.WriteAt(block, 0, false) == nil {
			t.Error("the unsent writes have the volume's identity, or can be changed")
		}
	}

	s.p1 = s.start(s.p1.Spec)
	s.has(s.awaitSuccess(s.p1, "failback ds"), "weir failback")
	s.awaitSuccess(s.gw1, "failback ds --status") // the gateway has reconnected
	away, err := s.login(s.uri(s.gw2, "ds"), "a")
	s.must(err)

	done := make(chan error, 1)
	go func() {
		_, err := s.try(s.gw1, "failback ds --yes")
		done <- err
	}()

	s.shows(s.p1, "failback ds --status", "detach_iscsi /mnt/ds "+strings.Split(home, "/")[3])
	s.must(away.Logout())
	s.must(<-done)
	s.holds(home, 2)
	s.holds("nbd://"+nbd+"/ds", 2)

	if _, err := nbdclient.Dial(nbd, "ds@"+api.UnsentPoint); err == nil {
		t.Error("the export of the unsent writes exists for a current volume")
	}
}

// Hosts can read the source of a cutover to standby disks, also after a restart, until another
// gateway gets the group.
//
//weir:extra
func TestSourceOfACutoverIsReadableUntilItIsServed(t *testing.T) {
	for name, takeGroup := range map[string]func(*sites){
		"failover": func(s *sites) { s.serve() },
		"restore":  func(s *sites) { s.weir(s.gw2, "group restore --from gw1/main") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSites(t)
			s.joinSite()
			home, block := s.uri(s.gw1, "ds"), make([]byte, 4096)
			s.weir(s.gw1, "migrate start")
			s.weir(s.gw1, "migrate cutover")
			s.holds(home, 1)
			s.must(s.gw1.Kill())
			s.gw1 = s.start(s.gw1.Spec)
			host, err := s.login(home, "a")
			s.must(err)
			s.weir(s.p1, "group grant gw1/main --to gw2")
			time.Sleep(3 * time.Second) // the gateway polls the cluster, and must find no reason to close the volume
			s.must(host.ReadAt(block, 0))

			if block[0] != 1 || host.WriteAt(block, 0, true) == nil {
				t.Error("the source has other content, or accepts writes")
			}

			takeGroup(s)
			s.holds(s.uri(s.gw2, "ds"), 1)
			testenv.Until(t, "the unit is not ready", func() bool { return notReady(host.ReadAt(block, 0)) })
			s.must(s.gw1.Stop())
			s.must(s.p1.Stop())
			s.gw1 = s.start(s.gw1.Spec)
			s.expectClosed(home)
		})
	}
}

// A handover closes its source even if no gateway has taken the group yet.
func TestSourceOfAHandoverIsClosed(t *testing.T) {
	s := newSites(t)
	home := s.uri(s.gw1, "ds")
	s.weir(s.gw1, "migrate start --handover")
	s.weir(s.gw1, "migrate cutover")
	s.expectClosed(home)
}

// expectClosed checks that a new initiator cannot log in at an iSCSI URI. A failure ends the test,
// because a later failback would wait for that session and hide the cause.
func (s *sites) expectClosed(uri string) {
	s.Helper()
	var refusal *initiator.LoginError
	if _, err := s.login(uri, "b"); !errors.As(err, &refusal) {
		s.Fatalf("the login of a new initiator was not refused: %v", err)
	}
}

// An initiator that has lost its gateway in a mistaken failover can log out there, and has its path
// again after the takeover.
//
//weir:extra
func TestPathReturnsAfterATakeover(t *testing.T) {
	s := newSites(t)
	home := s.uri(s.gw1, "ds")
	host, err := s.login(home, "a")
	s.must(err)
	block := make([]byte, 4096)
	s.must(host.ReadAt(block, 0))
	s.weir(s.p1, "failover gw1/main --force")
	testenv.Until(t, "the unit is not ready", func() bool { return notReady(host.WriteAt(block, 0, true)) })
	s.must(host.Logout())

	testenv.Until(t, "the gateway has no host", func() bool {
		return !strings.Contains(s.weir(s.gw1, "session list")+s.weir(s.gw1, "session list --disconnected"), "example:a")
	})

	s.weir(s.gw1, "group takeover --force")
	testenv.Eventually(t, "the path works", func() error {
		_, err := s.login(home, "a")
		return err
	})

	s.holds(home, 1)
}

// A host that has logged in to every discovered target, and has only read, does not keep a volume's
// real host out.
func TestIdleLoginFromADiscovery(t *testing.T) {
	s := newSites(t)
	uri := s.uri(s.gw1, "ds")
	block := bytes.Repeat([]byte{3}, 1<<20)
	idle, err := s.login(uri, "esx")
	s.must(err)
	s.must(idle.ReadAt(make([]byte, 512), 0))
	host, err := s.login(uri, "db")
	s.must(err)
	s.must(host.WriteAt(block, 0, true))

	if err := idle.WriteAt(make([]byte, 512), 0, true); err == nil {
		t.Error("two hosts write to a volume that is not shared")
	}

	s.must(host.Logout())
	s.holds(uri, 3)
}
