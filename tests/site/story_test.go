package site

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/tests/testenv"
)

// story is a site whose VM web is driven by lines of text. Two copies of it may run, so its disk
// has no single history. A mark in the first cell tells its states apart.
type story struct {
	*site
	web    *vm
	places map[string]*host  // home and standby
	words  *strings.Replacer // expands the capital words of a step

	written  byte               // the latest mark
	atHome   byte               // the mark that the image at home had after the last step
	replaced map[byte]time.Time // when that image was first seen without a mark that it had
}

func newStory(t *testing.T, l *lab) *story {
	s := &story{
		site:     newSite(t, l, "--takeover"),
		places:   map[string]*host{"home": l.first, "standby": l.standby},
		replaced: map[byte]time.Time{},
	}

	s.web = s.newVM("web", l.first)
	s.written = s.web.now()[system.name][0]
	s.words = strings.NewReplacer("DIR", s.dir, "PLAN", s.planFile(),
		"AT-HOME", "--every 1s --standby "+s.named("disks")+" --libvirt "+l.first.URI+" --scratch "+l.first.Dir+":256M")

	s.tell(`home start web
		gw1 protect vm web AT-HOME
		p1 machine show web ~ state protected
		gw1 snapshot create web@first
		p1 recovery set PLAN = is ready`)

	return s
}

// do runs a step, and returns its output with single spaces between the words. A step is one of
// these:
//
//	kill DAEMON, boot DAEMON   ends a daemon, or starts it unless it runs
//	write                      a guest's write, in each copy that runs
//	HOST ARGUMENTS             virsh at home or at the standby site
//	DAEMON ARGUMENTS           weir, which is interrupted if it waits for too long
func (s *story) do(step string) (out string, err error) {
	words := strings.Fields(s.words.Replace(step))
	switch who, args := words[0], words[1:]; who {
	case "kill":
		s.kill(args[0])
	case "boot":
		s.boot(args[0])
	case "write":
		for _, host := range s.running() {
			s.written++
			out, err = s.places[host].TryVirsh("qemu-monitor-command", "web", "--hmp",
				fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -f -P %d 0 %d"`, s.written, cellBytes))
		}
	case "home", "standby":
		out, err = s.places[who].TryVirsh(args...)
	default:
		if !s.daemons[who].Alive() && args[0] != "provider" {
			return "", fmt.Errorf("%s is not running", who)
		}
		r := <-s.begin(who, args...)
		out, err = r.out, errors.Unwrap(r.err)
	}

	return strings.Join(strings.Fields(out), " "), err
}

// running returns the hosts on which the VM runs.
func (s *story) running() (hosts []string) {
	for _, name := range []string{"home", "standby"} {
		if s.web.power(s.places[name]) == libvirt.DomainRunning {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// tell runs the steps of a story, one on each line. A step must succeed, unless its line ends in
// one of these:
//
//	= TEXT   it succeeds and prints TEXT
//	! TEXT   it fails and prints TEXT
//	~ TEXT   it is repeated until it prints TEXT
//
// The line "check" checks the invariants.
func (s *story) tell(story string) {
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
			s.check()
		case how == " ~ ":
			s.await("the step prints its text", attempt)
		default:
			s.must(attempt())
		}
	}
}

func (s *site) planFile() string {
	var machines []string
	for _, v := range s.vms {
		machines = append(machines, "{machine: "+v.machine+"}")
	}
	return s.file("yaml", fmt.Appendf(nil, "name: %s\nsteps: [[%s]]\n", plan, strings.Join(machines, ", ")))
}
