package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

const pairOperationBytes = 8 << 20

// newOperationRig returns a pair with the volume v, or nil as newPairRig does.
func newOperationRig(t *testing.T, flags ...string) *pairRig {
	r := newPairRig(t, append(flags, "--volume", "v:8M")...)
	if r != nil {
		r.join(r.b, r.initPair())
		r.paired()
	}
	return r
}

// withVolume repeats do on a new connection to the volume v until it succeeds.
func (r *pairRig) withVolume(do func(*nbd.Client) error) {
	r.t.Helper()
	testenv.Eventually(r.t, "the volume is served", func() error {
		c, err := nbd.Dial(pairNBD, "v")
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		return do(c)
	})
}

func (r *pairRig) fillVolume(b byte) (content []byte) {
	content = bytes.Repeat([]byte{b}, pairOperationBytes)
	for i := 0; i < len(content); i += 4096 {
		content[i], content[i+1] = byte(i>>12), byte(i>>20)
	}
	r.withVolume(func(c *nbd.Client) error { return c.WriteAt(content, 0, true) })
	return content
}

func (r *pairRig) readVolume() []byte {
	content := make([]byte, pairOperationBytes)
	r.withVolume(func(c *nbd.Client) error { return c.ReadAt(content, 0) })
	return content
}

// failAt runs an operation on the primary, which loses power when the operation reports the step,
// or else at its end. failAt returns when the pair is in sync again with the other primary.
func (r *pairRig) failAt(step string, operation func(c *client.Client, report func(api.Progress)) error) {
	r.t.Helper()
	primary, secondary := r.paired()
	c, err := primary.client()
	r.must(err)
	defer c.Close()

	reached := make(chan struct{})
	signal := sync.OnceFunc(func() { close(reached) })
	ended := make(chan error, 1)
	go func() {
		ended <- operation(c, func(p api.Progress) {
			if p.What == step {
				signal()
			}
		})
	}()

	select {
	case <-reached:
	case err := <-ended:
		r.must(err)
		r.t.Logf("the operation has ended without a report of %q", step)
	}

	primary.signal(syscall.SIGSTOP) // at once, because cutting the network takes longer than most steps
	r.powerOff(primary)
	secondary.await(api.PairPrimary, api.PairAlone)
	r.repair()
	r.paired()
}

// After a takeover during a revert, the volume has either its former content or all of the reverted
// one.
//
//weir:full-only
func TestPairTakeoverDuringRevert(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	good := r.fillVolume(1)
	r.onPrimary("snapshot", "create", "v@good")

	const commit = "committing the revert"
	for i, step := range []string{"keeping the present state", "fetching what differs", "writing", commit} {
		testenv.Progress(t, "takeover at %q", step)
		bad := r.fillVolume(byte(2 + i))
		r.failAt(step, func(c *client.Client, report func(api.Progress)) error {
			_, err := c.Revert(r.ctx, "main", api.RevertRequest{Volume: "v", Point: "good"}, report)
			return err
		})

		if got := r.readVolume(); !bytes.Equal(got, good) {
			if !bytes.Equal(got, bad) || step == commit {
				t.Fatalf("the volume is partly reverted, or a finished revert is lost")
			}
			t.Log("the revert had not begun to write")
			r.onPrimary("restore", "v", "--at", "good", "--yes")
		}

		if !bytes.Equal(r.readVolume(), good) {
			t.Fatal("the volume does not have the snapshot's content")
		}

		r.onPrimary("wait", "--all")
		r.onPrimary("verify")
		r.checkEqual()
	}
}

// After a takeover during a cutover, the new primary either serves the host or finishes the
// cutover. The disk gets every acknowledged write, and the source then refuses writes.
//
//weir:full-only
func TestPairTakeoverDuringCutover(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	for i, step := range []string{"drain", "hold", "commit", "verify", "fence", "promote"} {
		testenv.Progress(t, "takeover at %q", step)
		disk := filepath.Join(r.dir, "disk-"+step)
		r.onPrimary("disk", "add", "v", "raw", disk, "--node", "p1")
		r.onPrimary("wait", "v")
		r.onPrimary("migrate", "start")
		content := r.fillVolume(byte(1 + 2*i))

		r.failAt(step, func(c *client.Client, report func(api.Progress)) error {
			_, err := c.Cutover(r.ctx, "main", report)
			return err
		})

		var m api.Migration
		r.must(json.Unmarshal([]byte(r.onPrimary("migrate", "status", "--json")), &m))
		t.Logf("the migration is %s", m.State)

		if m.State == "following" {
			if step == "promote" {
				t.Fatal("the cutover was rolled back after its point of no return")
			}
			content = r.fillVolume(byte(2 + 2*i))
		} else {
			r.checkRefusesWrites()
		}

		if m.State != "done" {
			r.onPrimary("migrate", "cutover")
		}

		r.checkRefusesWrites()
		if got, err := os.ReadFile(disk); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("the disk lacks acknowledged writes (%v)", err)
		}

		r.onPrimary("group", "takeover", "main")
		r.checkEqual()
	}
}

func (r *pairRig) checkRefusesWrites() {
	r.t.Helper()
	r.withVolume(func(c *nbd.Client) error {
		err := c.WriteAt(make([]byte, 4096), 0, true)
		if err == nil {
			r.t.Fatal("the source accepts writes after the cutover")
		}
		if errors.Is(err, nbd.ErrDisconnected) {
			return err
		}
		return nil
	})
}
