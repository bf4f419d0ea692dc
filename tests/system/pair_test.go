package system

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	pairRounds = flag.Int("pair-rounds", 0, "rounds of TestPair, each with one fault; 0: three with -short, otherwise one for each fault")
	pairOnly   = flag.String("pair-only", "", "inject only the faults of TestPair whose name contains this text")
)

// pairRound is the pair at the start of a round, when it is in sync and the host is writing.
type pairRound struct {
	*pairRig
	host               *pairHost
	primary, secondary *pairMember
	readOld            func() // starts a read at the primary's own address
}

// pairFault is one kind of failure. When inject returns, the host must be served again. The round
// then repairs everything.
type pairFault struct {
	name   string
	pause  string // the class under which the host's pause is reported; empty if the test decides its length
	inject func(r *pairRound)
}

const (
	unplannedTakeover = "unplanned takeover"
	plannedSwitch     = "planned switch"
	partnerLost       = "loss of the secondary or the link"
)

// With -short, the first three run.
var pairFaults = []pairFault{
	{"the primary loses power", unplannedTakeover, func(r *pairRound) { r.powerOff(r.primary) }},
	{"the primary freezes", unplannedTakeover, func(r *pairRound) {
		r.primary.signal(syscall.SIGSTOP)
		r.secondary.await(api.PairPrimary, api.PairAlone)
		r.host.progress(3)
		r.readOld()
		r.primary.signal(syscall.SIGCONT)
	}},
	{"the operator switches", plannedSwitch, func(r *pairRound) { r.onPrimary("pair", "switch") }},
	{"the primary is stopped", plannedSwitch, func(r *pairRound) { r.primary.stop() }},
	{"the primary is killed", unplannedTakeover, func(r *pairRound) { r.primary.kill() }},
	{"the primary is unplugged", unplannedTakeover, func(r *pairRound) { r.must(r.net.Unplug(r.ctx, r.primary.name)) }},
	{"the primary loses its carrier", unplannedTakeover, func(r *pairRound) { r.must(r.net.DropCarrier(r.ctx, r.primary.name)) }},
	{"the primary reaches only the host", unplannedTakeover, func(r *pairRound) {
		r.must(r.net.Cut(r.ctx, r.primary.name, r.secondary.addr, r.net.Address("p1")))
		r.secondary.await(api.PairPrimary, api.PairAlone)
		r.host.progress(3)
		r.readOld()
	}},
	{"the secondary loses power", partnerLost, func(r *pairRound) { r.powerOff(r.secondary) }},
	{"the secondary freezes", partnerLost, func(r *pairRound) { r.secondary.signal(syscall.SIGSTOP) }},
	{"the secondary is stopped", partnerLost, func(r *pairRound) { r.secondary.stop() }},
	{"the link is cut", partnerLost, func(r *pairRound) { r.must(r.net.Cut(r.ctx, r.primary.name, r.secondary.addr)) }},
	{"the link is cut towards the primary", partnerLost, func(r *pairRound) { r.must(r.net.Deafen(r.ctx, r.primary.name, r.secondary.addr)) }},
	{"the link is cut towards the secondary", partnerLost, func(r *pairRound) { r.must(r.net.Deafen(r.ctx, r.secondary.name, r.primary.addr)) }},
	{"the primary's disk is full", "", func(r *pairRound) { r.fillDisk(r.primary) }},
	{"the secondary's disk is full", "", func(r *pairRound) { r.fillDisk(r.secondary) }},
	{"the secondary loses power during a resync", "", func(r *pairRound) {
		r.stallResync()
		r.powerOff(r.secondary)
	}},
	{"the primary is killed during a resync", "", func(r *pairRound) {
		r.stallResync()
		r.primary.kill()
		if out, err := r.secondary.try("pair", "force", "--partner-is-off"); err == nil || !strings.Contains(out, "incomplete") {
			r.t.Fatalf("force on an incomplete copy: %s, %v", out, err)
		}
		r.primary.start()
	}},
	{"both are killed, and one returns", "", func(r *pairRound) {
		r.powerOff(r.primary)
		r.secondary.kill()
		r.secondary.start()
	}},
	{"the operator switches without the witness", plannedSwitch, func(r *pairRound) {
		r.must(r.net.Unplug(r.ctx, "p1"))
		r.host.progress(10)
		r.onPrimary("pair", "switch")
	}},
	{"both are killed, and return without the witness", "", func(r *pairRound) {
		r.must(r.net.Unplug(r.ctx, "p1"))
		r.primary.kill()
		r.secondary.kill()
		r.primary.start()
		r.secondary.start()
	}},
	{"the primary loses power without the witness, and the operator forces", "", func(r *pairRound) {
		r.must(r.net.Unplug(r.ctx, "p1"))
		r.powerOff(r.primary)
		r.secondary.await(api.PairSecondary, api.PairDisconnected)
		r.secondary.weir("pair", "force", "--partner-is-off")

		// Only the operator knows that the primary has not continued alone.
		for _, volume := range []string{"n", "i", "counter"} {
			testenv.Eventually(r.t, "the hosts of "+volume+" are admitted again", func() error {
				_, err := r.secondary.try("session", "forget", volume)
				return err
			})
		}
	}},
}

// powerOff cuts the network first, so that no reset tells the partner or the host.
func (r *pairRig) powerOff(m *pairMember) {
	r.must(r.net.Unplug(r.ctx, m.name))
	m.kill()
}

// repair undoes all faults.
func (r *pairRig) repair() {
	for _, name := range pairMachines {
		r.must(r.net.Heal(r.ctx, name))
		r.must(r.net.Plug(r.ctx, name))
	}
	for _, m := range []*pairMember{r.a, r.b} {
		m.signal(syscall.SIGCONT)
		m.start()
	}
}

// fillDisk leaves a gateway no free space until the pair is no longer in sync, or the other gateway
// has taken over.
func (r *pairRound) fillDisk(m *pairMember) {
	disk := filepath.Dir(m.spec.Data)
	var st syscall.Statfs_t
	r.must(syscall.Statfs(disk, &st))

	r.host.await("the full disk has an effect", func() bool {
		// The size follows the usage, because the gateway frees space by itself. The call fails if
		// the usage has grown meanwhile.
		var now syscall.Statfs_t
		r.must(syscall.Statfs(disk, &now))
		_ = syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", now.Blocks-now.Bfree))
		p, err := r.primary.status()
		return err == nil && (p.State != api.PairPaired || p.Role != api.PairPrimary)
	})

	r.must(syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", st.Blocks)))
}

// stallResync lets the secondary fall behind, and returns when its resync has stopped halfway.
func (r *pairRound) stallResync() {
	r.secondary.stop()
	r.host.progress(30)
	r.must(r.net.Stall(r.ctx, r.primary.name, r.secondary.addr, 200<<10))
	r.secondary.start()
	r.host.await("the resync has stalled", func() bool {
		dropped, err := r.net.Dropped(r.ctx, r.primary.name)
		r.must(err)
		return dropped > 0
	})
}

// TestPair sets up a pair while a host writes over NBD and iSCSI, and then injects one fault per
// round. The host sees no error, no acknowledged write is lost, and no read returns old data. After
// each repair the two data directories become equal. In the end the provider has the same data,
// without a resync, and the pair is removed.
//
//weir:extra
func TestPair(t *testing.T) {
	r := newPairRig(t, pairHostFlags...)
	if r == nil {
		return
	}

	rng := newRand(t)
	r.a.weir("volume", "access", "set", "counter", "--sharing", "on")
	token, host := r.initPair(), newPairHost(r, rng)
	host.start()
	host.progress(5)
	r.join(r.b, token)
	r.paired()
	host.stopAndCheck()

	faults := slices.DeleteFunc(slices.Clone(pairFaults), func(f pairFault) bool { return !strings.Contains(f.name, *pairOnly) })
	if len(faults) == 0 {
		t.Fatalf("no fault has %q in its name", *pairOnly)
	}
	if testing.Short() && *pairRounds == 0 {
		faults = faults[:min(3, len(faults))]
	}

	pauses := map[string][]time.Duration{}
	defer logPauses(t, pauses)

	var order []int
	for round := range cmp.Or(*pairRounds, len(faults)) {
		if len(order) == 0 {
			order = rng.Perm(len(faults))
		}
		f := faults[order[0]]
		order = order[1:]
		testenv.Progress(t, "round %d: %s", round, f.name)
		pause := r.round(host, f)
		t.Logf("the host has paused for %.2f s", pause.Seconds())
		pauses[f.pause] = append(pauses[f.pause], pause)
	}

	t.Logf("%d counter writes and %d checked reads", host.acknowledged.Load(), host.reads.Load())

	r.onPrimary("pair", "verify")
	r.onPrimary("wait", "--all")
	r.onPrimary("verify")
	r.checkReplicationContinued()
	host.start()
	r.onPrimary("pair", "remove")
	host.progress(5)
	host.stopAndCheck()
}

// round returns the longest time for which the fault made the host wait.
func (r *pairRig) round(host *pairHost, f pairFault) time.Duration {
	host.start()
	host.progress(3 + host.rng.Uint64N(10))
	round := &pairRound{pairRig: r, host: host}
	round.primary, round.secondary = r.paired()
	var hangUp func()
	round.readOld, hangUp = host.readFrom(round.primary)
	defer hangUp()

	host.longestPause()
	f.inject(round)
	host.progress(3)
	host.stopAndCheck() // before later writes can hide a lost one
	pause := host.longestPause()

	host.start()
	r.repair()
	r.paired()
	host.progress(3)
	host.stopAndCheck()
	r.checkEqual()
	return pause
}

// checkReplicationContinued checks the gateways' logs for a group that became read-only, or that
// had to be sent again.
func (r *pairRig) checkReplicationContinued() {
	for _, m := range []*pairMember{r.a, r.b} {
		log, err := os.ReadFile(m.spec.Log)
		r.must(err)
		if line := replicationBroke.Find(log); line != nil {
			r.t.Errorf("gateway %s: %s", m.name, line)
		}
	}
}

var replicationBroke = regexp.MustCompile(`.*(fenced:|is read-only|was rolled back to an earlier state|resync commit).*`)

func logPauses(t *testing.T, pauses map[string][]time.Duration) {
	for _, class := range slices.Sorted(maps.Keys(pauses)) {
		if l := slices.Sorted(slices.Values(pauses[class])); class != "" {
			at := func(percent int) float64 { return l[(len(l)*percent+99)/100-1].Seconds() }
			t.Logf("pauses in %d rounds of %s: median %.2f s, 90 %% %.2f s, 99 %% %.2f s, longest %.2f s", len(l), class, at(50), at(90), at(99), at(100))
		}
	}
}
