package system

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/pair.sh
var pairScript string

// roundCounter counts the guest's rounds of work, each of which prints one #.
type roundCounter struct{ atomic.Int64 }

func (c *roundCounter) Write(p []byte) (int, error) {
	c.Add(int64(bytes.Count(p, []byte("#"))))
	return len(p), nil
}

// awaitGuest waits longer than testenv.Until, because an emulated guest on a busy machine can take
// minutes to boot.
func awaitGuest(t *testing.T, state string, reached func() bool) {
	t.Helper()
	for minutes := range 10 {
		limit := time.Now().Add(time.Minute)
		if testenv.Until(t, "the guest "+state, func() bool { return reached() || time.Now().After(limit) }); reached() {
			return
		}
		testenv.Progress(t, "waited %d min until the guest %s", minutes+1, state)
	}
	t.Fatalf("waited in vain until the guest %s", state)
}

// A Linux guest works on ext4 over iSCSI, with the initiator's default settings, while the primary
// loses power and while both gateways are upgraded in turn. It sees no I/O error, its files are
// intact, and e2fsck finds nothing.
//
//weir:full-only
func TestPairServesLinux(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox")
	image := imageOf(t, testContext(t, 10*time.Minute), guest.Default) // first outside the hub, which cannot download the kernel
	r := newPairRig(t, "--volume", "v:64M")
	if r == nil {
		return
	}

	r.join(r.b, r.initPair())
	r.paired()

	control := listen(t)
	defer func() { _ = control.Close() }()

	var done, ended atomic.Bool
	go answerDone(control, &done)
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()

	var steps api.AttachSteps
	r.must(json.Unmarshal([]byte(r.onPrimary("volume", "attach", "v", "--json")), &steps))

	login := shellFunction("iscsi_attach", findRecipe(t, steps, "Linux over iSCSI").Lines)
	var rounds roundCounter
	result := make(chan error, 1)
	go func() {
		script := fmt.Sprintf("DONE=%s\n%s%s", portOf(t, control.Addr().String()), login, pairScript)
		_, err := image.Run(ctx, guest.Config{Script: script, Output: &rounds})
		result <- err
		ended.Store(true)
	}()

	works := func(after string) {
		t.Helper()
		for range 2 {
			from := rounds.Load()
			awaitGuest(t, "works after "+after, func() bool { return ended.Load() || rounds.Load() > from })
		}
		if ended.Load() {
			t.Fatalf("the guest has ended after %s: %v", after, <-result)
		}
		testenv.Progress(t, "the guest works after %s", after)
	}

	works("its start")

	primary, secondary := r.paired()
	r.powerOff(primary)
	secondary.await(api.PairPrimary, api.PairAlone)
	works("a takeover")
	r.repair()

	// No release has pairs yet, so the new version is a copy of the same program.
	updated := filepath.Join(r.dir, "weir-updated")
	run(t, ctx, "cp", weirBinary, updated)

	update := func(m *pairMember) {
		m.stop()
		m.spec.Args[slices.Index(m.spec.Args, weirBinary)] = updated
		m.start()
		r.paired()
		works("the update of " + m.name)
	}

	primary, secondary = r.paired()
	update(secondary)
	r.onPrimary("pair", "switch")
	works("a switch")
	r.paired()
	update(primary)

	done.Store(true)
	awaitGuest(t, "has checked its files", ended.Load)
	r.must(<-result)
	r.onPrimary("wait", "--all")
	r.onPrimary("verify")
	r.checkEqual()
}
