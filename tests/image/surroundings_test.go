package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	staticAddress = "10.77.0.20"
	staticURL     = "https://" + staticAddress + ":8480"
)

// TestSetupUnderUEFI is the one boot that CI runs. The appliance has UEFI, only a screen, a wrong
// clock and no time server. Its owner types http://, and sets it up in the browser with a static
// address. The hypervisor then reads that address, and shuts the appliance down.
//
//weir:full-only
func TestSetupUnderUEFI(t *testing.T) {
	inSite(t, nil, func(s *site) {
		a := s.deploy("uefi", *built)
		a.uefi = true
		a.late = 5 * time.Hour
		a.powerOn()
		a.setUpTrial()
		s.browse(withoutTLS(staticURL), "see that the clock is right", nil)

		a.await("the guest agent reports the address", time.Second, func() error {
			reply, err := a.askAgent("guest-network-get-interfaces")
			if err == nil && !strings.Contains(reply, `"`+staticAddress+`"`) {
				return errors.New(reply)
			}
			return err
		})

		if reply, err := a.askAgent("guest-fsfreeze-status"); !strings.Contains(reply, "CommandNotFound") {
			t.Errorf("the guest agent offers to freeze file systems: %s %v", reply, err)
		}

		a.shutDown()
	})
}

// TestChangedHardware gives an appliance another network card, and a disk with a second boot
// partition. With both kinds of firmware, the appliance must start from its own system disk, at its
// static address.
//
//weir:full-only
func TestChangedHardware(t *testing.T) {
	inSite(t, nil, func(s *site) {
		a := s.deploy("changed", *built)
		a.late = 5 * time.Hour
		a.decoy = s.decoyDisk()
		a.powerOn()
		a.sees("looks like the system disk")
		a.cutPower()

		decoy := a.decoy
		a.decoy = ""
		a.powerOn()
		a.setUpTrial()
		a.shutDown()

		a.decoy = decoy
		a.late = 0

		for i, uefi := range []bool{false, true} {
			a.uefi = uefi
			a.mac = fmt.Sprintf("02:00:00:00:02:%02x", i)
			a.powerOn()
			a.sees(`up: ok, ` + staticURL)
			a.shutDown()
		}
	})
}

// setUpTrial completes the form of an appliance whose clock is wrong.
func (a *appliance) setUpTrial() {
	link := a.sees(setupLink)
	a.browse(withoutTLS(link[1]), "set up a trial", facts{"address": staticAddress + "/24", "token": link[3]})
	a.sees(`up: ok, ` + staticURL)
}

// withoutTLS returns the address that a browser uses if its user types only the host and the port.
func withoutTLS(url string) string { return strings.Replace(url, "https://", "http://", 1) }

// decoyDisk returns a system disk without its files for GRUB and Linux, so that a boot fails if
// either of them chooses it.
func (s *site) decoyDisk() string {
	disk := filepath.Join(s.dir, "decoy")
	s.run("cp", "--sparse=always", filepath.Join(*built, "weir.raw"), disk)
	s.run(onBootPartition(disk, "mdeltree", "::grub", "::weir")...)
	return disk
}

// onBootPartition returns a command of mtools for the boot partition of a raw system disk.
func onBootPartition(disk, program string, args ...string) []string {
	return append([]string{"env", "MTOOLS_SKIP_CHECK=1", program, "-i", disk + "@@1M"}, args...)
}

// askAgent sends a command to QEMU's guest agent, and returns the reply.
func (a *appliance) askAgent(command string) (string, error) {
	conn, err := net.Dial("unix", a.file("agent"))
	if err != nil {
		return "", err
	}
	defer conn.Close()

	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(conn, "{\"execute\": %q}\n", command); err != nil {
		return "", err
	}

	var reply json.RawMessage
	err = json.NewDecoder(conn).Decode(&reply)
	return string(reply), err
}

// shutDown shuts the appliance down through the guest agent.
func (a *appliance) shutDown() {
	a.t.Helper()

	// Usually, the connection ends without a reply. The agent reports an error if the shutdown ends
	// the command that has begun it.
	if reply, _ := a.askAgent("guest-shutdown"); strings.Contains(reply, "CommandNotFound") {
		a.t.Fatalf("the guest agent does not shut down: %s", reply)
	}

	a.await(a.name+" is off", time.Second, func() error {
		if _, err := a.monitor("info status"); err == nil {
			return errors.New("it is still running")
		}
		return nil
	})

	a.cutPower()
}
