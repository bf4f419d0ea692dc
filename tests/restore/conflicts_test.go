package restore

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// removal lists the commands that remove the machine from its gateway.
var removal = []string{"protect stop web", "volume delete web-hda --yes", "volume delete web-hdb --yes", "volume delete web-nvram --yes", "volume delete web-uefi --yes",
	"group delete web --yes"}

// conflicts expects each command to be refused with the text, and returns the commands that the
// last refusal advises.
func (s *site) conflicts(text string, commands ...string) (advice []string) {
	s.t.Helper()
	for _, command := range commands {
		out, err := s.try(s.gateway, strings.Fields(command)...)
		if err == nil || !strings.Contains(err.Error(), text) {
			s.t.Fatalf("weir %s: %v\n%s\nwant a refusal with %q", command, err, out, text)
		}
		advice = regexp.MustCompile(`(?m)^ +(weir|virsh) .*$`).FindAllString(err.Error(), -1)
	}
	return advice
}

// follow runs a printed command in a shell.
func (s *site) follow(command string) {
	s.t.Helper()
	weir := fmt.Sprintf(`weir() { %q "$@" --admin %s; }; `, s.binary, s.gateway.Addresses.Admin)
	_, err := harness.Run(s.t.Context(), "sh", "-c", weir+command)
	s.must(err)
}

// remove removes the machine as soon as the gateway allows it.
func (s *site) remove() {
	s.t.Helper()
	for _, command := range removal {
		testenv.Eventually(s.t, command, func() error {
			_, err := s.try(s.gateway, strings.Fields(command)...)
			return err
		})
	}
}

//weir:extra
func TestMachineIsNotRemovedDuringItsRestore(t *testing.T) {
	s := startSeesaw(t)
	s.interrupt("half-written", func() {
		s.conflicts("is being restored", removal...)
		s.killGateway()
	})

	s.must(s.node.Kill()) // so that the gateway cannot finish the restore yet
	s.gateway = s.start(s.gateway.Spec)
	advice := s.conflicts("is not complete", removal...)
	s.node = s.start(s.node.Spec)

	testenv.Eventually(t, "the gateway reaches the node", func() error {
		_, err := s.try(s.gateway, "snapshot", "list", "web-hda")
		return err
	})

	s.follow(advice[0] + " --yes")
	s.want("web", s.snapshots["good"])
	s.Start()
	s.Stop()

	if !testing.Short() {
		s.follow(advice[1] + " --yes")
		s.want("web", s.snapshots["later"])
	}

	s.weir("protect", "stop", "web") // the round after a restore does not delay this
}

//weir:full-only
func TestRestoreThatCannotFinishIsGivenUp(t *testing.T) {
	s := startSeesaw(t)
	s.interrupt("half-written", s.killGateway)
	s.startWithoutResuming()
	s.follow(s.conflicts("is not complete", removal...)[2])
	s.remove()
}

//weir:full-only
func TestAdoptionOfADeletedVMIsGivenUp(t *testing.T) {
	s := startSite(t)
	s.protect(disks{random(1, diskBytes), random(2, diskBytes)})
	s.must(s.gateway.Kill())
	s.must(os.RemoveAll(s.gateway.Data))
	s.gateway = s.start(s.gateway.Spec)

	held, resume := s.link.holdWhen(func() bool {
		_, err := os.Stat(filepath.Join(s.dir, "gw", "vms", "web", "adoption.json"))
		return err == nil
	})
	defer resume()

	ended := make(chan error, 1)
	go func() {
		_, err := s.try(s.gateway, "protect", "vm", "web", "--adopt", "--as", "web", "--libvirt", s.Libvirt.URI, "--scratch", s.Scratch+":64M")
		ended <- err
	}()

	testenv.Until(t, "the adoption has begun", held)
	s.Libvirt.Virsh(t, "undefine", "web", "--nvram")
	resume()

	if err := <-ended; err == nil {
		t.Fatal("a deleted VM was adopted")
	}

	s.must(s.gateway.Kill())
	s.gateway = s.start(s.gateway.Spec)
	testenv.Until(t, "the group is open, and only the VM is missing", func() bool { return strings.Contains(s.weir("status", "--json"), "cannot be protected") })
	s.follow(s.conflicts("is being adopted", removal[1:]...)[1])
	s.remove()
}
