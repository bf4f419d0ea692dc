package restore

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

// seesaw is a site whose VM is restored to two snapshots in turn.
type seesaw struct {
	*site
	snapshots map[string]disks
	from, to  string
	resume    func() // lets the stopped link continue
}

func startSeesaw(t *testing.T) *seesaw {
	const size = 512 << 10
	s := &seesaw{
		site:      startSite(t),
		from:      "later",
		to:        "good",
		snapshots: map[string]disks{"good": {random(1, size), random(2, size)}, "later": {random(3, size), random(4, size)}},
	}
	s.protect(s.snapshots["good"])
	s.change(s.snapshots["later"])
	s.weir("snapshot", "create", "web-hda@later")
	return s
}

var steps = []string{"saving", "recorded", "half-written", "written", "released"}

// interrupt starts a restore, and calls fault while the link is stopped at a step. It returns when
// the request has ended.
func (s *seesaw) interrupt(step string, fault func()) {
	var saving atomic.Bool
	before, want := s.link.down.Load(), s.snapshots[s.to][1]

	contains := func(text []byte, files ...string) bool {
		return slices.ContainsFunc(files, func(name string) bool {
			content, _ := os.ReadFile(name)
			return bytes.Contains(content, text)
		})
	}

	held, resume := s.link.holdWhen(map[string]func() bool{
		"saving":       func() bool { return saving.Load() || len(s.records()) > 0 },
		"recorded":     func() bool { return len(s.records()) == 2 },
		"half-written": func() bool { return s.link.down.Load()-before > int64(len(want))*3/2 },
		"written":      func() bool { return contains(want, s.Images[1]) },
		"released":     func() bool { return contains([]byte(`"written"`), s.records()...) },
	}[step])
	defer resume()

	s.resume = resume
	result, gateway := make(chan error, 1), s.gateway.Client
	go func() {
		_, err := client.Follow(s.t.Context(), gateway, calls.RestoreMachine, restoreTo(s.to), func(api.Progress) { saving.Store(true) })
		result <- err
	}()

	testenv.Until(s.t, "the restore has reached the step "+step, held)
	fault()
	resume()
	testenv.Progress(s.t, "interrupted when %s: %v", step, <-result)
}

func (s *seesaw) killGateway() {
	s.must(s.gateway.Kill())
	if !s.guarded() && !s.content("web").equal(s.snapshots[s.from]) {
		s.want("web", s.snapshots[s.to])
	}
}

// finish checks that the VM was restored, and that no recovery point shows half a restore.
func (s *seesaw) finish() {
	s.t.Helper()
	s.wantNewest(s.to)
	s.want("web", s.snapshots[s.to])
	s.Tool("qemu-img", "check", "--force-share", s.Images[0])
	all, named := s.states()
	if slices.ContainsFunc(all, func(state string) bool { return state != named[s.from] && state != named[s.to] }) {
		s.t.Fatal("a recovery point shows a state that the VM never had")
	}
	s.from, s.to = s.to, s.from
}

//weir:full-only
func TestKillAtEachStepOfARestore(t *testing.T) {
	s := startSeesaw(t)
	for _, step := range steps {
		s.interrupt(step, s.killGateway)
		s.gateway = s.start(s.gateway.Spec)
		s.finishOrRepeat(step == "saving")
		s.interrupt(step, func() {
			s.must(s.node.Kill())
			s.resume() // the node reaches itself through the link
			s.node = s.start(s.node.Spec)
		})
		s.finishOrRepeat(step == "saving")
		s.interrupt(step, func() { s.Libvirt.Restart(t) })
		s.finishOrRepeat(step == "saving" || step == "recorded")
	}
}

// finishOrRepeat is like finish. If the restore may have ended before its first write, it accepts
// an unchanged VM, and restores that.
func (s *seesaw) finishOrRepeat(mayHaveEnded bool) {
	s.t.Helper()
	if s.awaitEnd(); mayHaveEnded && s.content("web").equal(s.snapshots[s.from]) {
		s.weir("restore", "web", "--at", s.to, "--yes")
	}
	s.finish()
}

//weir:full-only
func TestRestoreRecordDamageSweep(t *testing.T) {
	s := startSeesaw(t)
	flip := func(path string) error {
		content := s.read(path)
		content[len(content)/2] ^= 1
		return os.WriteFile(path, content, 0o600)
	}

	for _, damage := range []func(string) error{flip, os.Remove} {
		for _, files := range [][]int{{0}, {1}, {0, 1}} {
			s.interrupt("half-written", s.killGateway)
			records := s.records()
			for _, i := range files {
				s.must(damage(records[i]))
			}

			s.gateway = s.start(s.gateway.Spec)

			if len(files) == 2 {
				s.weir("protect", "resume", "web")
				s.await("the status names the restore", func(p api.Protection) bool { return strings.Contains(p.Reason, "has not finished writing") })
				if _, err := s.Libvirt.TryVirsh("start", "web"); err == nil {
					t.Fatal("the half-written VM has started")
				}
				s.weir("restore", "web", "--at", s.to, "--yes")
			}

			s.finish()
		}
	}

	// A record must not overwrite a VM that has run since.
	s.interrupt("recorded", s.killGateway)
	newer := disks{s.snapshots["good"][0], s.snapshots["later"][1]}
	s.change(newer)
	s.gateway = s.start(s.gateway.Spec)
	s.awaitEnd()
	s.want("web", newer)
}
