package vm

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// failingAgent is a guest agent that fails one command. The tests in tests/system use the real
// agent, which cannot be made to fail.
type failingAgent struct {
	hypervisor
	status string
	fails  string
	steps  chan string
}

func (a failingAgent) agent(_ context.Context, command string, result any) error {
	step := strings.TrimPrefix(command, "guest-fsfreeze-")
	if a.steps <- step; step == a.fails {
		return context.DeadlineExceeded
	}
	if step == "status" {
		*result.(*string) = a.status
	}
	return nil
}

func TestEveryFreezeIsThawed(t *testing.T) {
	type outcome struct {
		steps                   string
		frozen, failed, thawDue bool
	}

	for name, c := range map[string]struct {
		status, fails string
		beginTakes    time.Duration
		want          outcome
	}{
		"no fault":                    {"thawed", "", 0, outcome{steps: "status freeze begin thaw", frozen: true}},
		"there is no agent":           {"", "status", 0, outcome{steps: "status begin"}},
		"another tool has frozen":     {"frozen", "", 0, outcome{steps: "status begin"}},
		"the freeze times out":        {"thawed", "freeze", 0, outcome{steps: "status freeze thaw begin"}},
		"the backup fails":            {"thawed", "begin", 0, outcome{steps: "status freeze begin thaw", failed: true}},
		"the backup is slow to begin": {"thawed", "", 2 * frozenMax, outcome{steps: "status freeze thaw begin"}},
		"the thaw times out":          {"thawed", "thaw", 0, outcome{steps: "status freeze begin thaw", thawDue: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, agent := t.TempDir(), failingAgent{status: c.status, fails: c.fails, steps: make(chan string, 10)}
			notFrozen, err := whileFrozen(t.Context(), agent, dir, func() error {
				time.Sleep(c.beginTakes)
				return agent.agent(t.Context(), "begin", nil)
			})

			var steps []string
			for len(agent.steps) > 0 {
				steps = append(steps, <-agent.steps)
			}

			got := outcome{strings.Join(steps, " "), notFrozen == nil && err == nil, err != nil, thawIsDue(dir)}
			if got != c.want {
				t.Errorf("%s: got %+v and error %v, want %+v", name, got, err, c.want)
			}
		})
	}
}

// slowAgent handles one command at a time, as QEMU's agent does. A freeze completes even if its
// caller has given up.
type slowAgent struct {
	hypervisor
	freezeTakes time.Duration
	busyUntil   time.Time
	frozen      bool
}

func (a *slowAgent) agent(_ context.Context, command string, result any) error {
	if command == freezeCommand {
		a.busyUntil, a.frozen = time.Now().Add(a.freezeTakes), true
	}

	time.Sleep(min(time.Until(a.busyUntil), agentTimeoutOf(command)))

	switch {
	case time.Now().Before(a.busyUntil):
		return context.DeadlineExceeded
	case command == "guest-fsfreeze-status":
		*result.(*string) = "thawed"
	case command == "guest-fsfreeze-thaw":
		a.frozen = false
	}

	return nil
}

func TestSlowFreezeNeverCostsTheRound(t *testing.T) {
	for seconds, consistent := range map[time.Duration]bool{12: true, 25: true, 110: true, 125: false, 600: false} {
		synctest.Test(t, func(t *testing.T) {
			dir, agent := t.TempDir(), &slowAgent{freezeTakes: seconds * time.Second}
			begun := false
			notFrozen, err := whileFrozen(t.Context(), agent, dir, func() error {
				begun = true
				return nil
			})
			keepThawing(t.Context(), agent, dir)
			if err != nil || !begun || (notFrozen == nil) != consistent || agent.frozen {
				t.Errorf("%d s: begun %v, still frozen %v, warning %v, error %v", seconds, begun, agent.frozen, notFrozen, err)
			}
		})
	}
}

// The guest is thawed although a file of the marker is lost. Release 0.3.0 leaves only an empty
// file.
func TestThawSurvivesALostMarker(t *testing.T) {
	for name, harm := range map[string]func(path string) error{
		"deleted": os.Remove,
		"0.3.0":   func(path string) error { return errors.Join(os.Truncate(path, 0), os.Remove(path+".backup")) },
	} {
		dir, agent := t.TempDir(), failingAgent{status: "thawed", steps: make(chan string, 10)}
		_, err := whileFrozen(t.Context(), agent, dir, func() error { return harm(string(frozenMarker(dir))) })
		if err != nil || len(agent.steps) != 3 || thawIsDue(dir) {
			t.Errorf("%s: %d commands, want status, freeze and thaw: %v", name, len(agent.steps), err)
		}
	}
}

// serveAgent returns the socket of a guest agent that calls run for each command, and always
// answers "thawed".
func serveAgent(t *testing.T, run func(command string)) string {
	socket := filepath.Join(virttest.Dir(t), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})

	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				var c qmp.Command
				if json.Unmarshal(bytes.TrimPrefix(lines.Bytes(), []byte{0xff}), &c) == nil {
					run(c.Name)
					fmt.Fprintf(conn, `{"return": "thawed", "id": %d}`+"\n", c.ID)
				}
			}
			conn.Close()
		}
	})

	return socket
}

// The guest counts its freezes and thaws on its disk, so the copy shows between which of them its
// moment lies.
//
//weir:full-only
func TestLastOfSeveralJobsIsFrozen(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	var steps atomic.Int32
	r.source.pace, r.source.config.Freeze = oneStepPerJob, true

	r.source.config.GuestAgent = serveAgent(t, func(command string) {
		if command != "guest-fsfreeze-freeze" && command != "guest-fsfreeze-thaw" {
			return
		}
		if _, err := r.Disk(0).WriteAt(bytes.Repeat([]byte{byte(steps.Add(1))}, 512), 0); err != nil {
			t.Error(err)
		}
	})

	r.round("hda")
	if shown := r.copies["hda"][0]; steps.Load() != 4 || shown != 3 || !r.result.Application {
		t.Errorf("the copy shows step %d of %d, with the result %+v; want the second of two freezes", shown, steps.Load(), r.result)
	}
}
