package system

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	pairDamages    = flag.Int("pair-damages", 20, "size of the seeded sample of TestPairDamageSweep")
	pairDamageOnly = flag.String("pair-damage-only", "", "run only the cases of TestPairDamageSweep that match this expression")
)

// damageMoment is the situation in which one gateway's file is damaged.
type damageMoment struct {
	name string
	run  func(primary, secondary *pairMember, damage func(*pairMember))
}

var damageMoments = []damageMoment{
	{"running primary", func(primary, _ *pairMember, damage func(*pairMember)) { damage(primary) }},
	{"running secondary", func(_, secondary *pairMember, damage func(*pairMember)) { damage(secondary) }},
	{"secondary, and a restart of the primary", func(primary, secondary *pairMember, damage func(*pairMember)) {
		damage(secondary)
		primary.stop()
	}},
	{"primary, and both are killed", func(primary, _ *pairMember, damage func(*pairMember)) {
		primary.rig.killBoth()
		damage(primary)
	}},
	{"secondary, and both are killed", func(_, secondary *pairMember, damage func(*pairMember)) {
		secondary.rig.killBoth()
		damage(secondary)
	}},
}

type pairDamage struct {
	moment damageMoment
	kind   string
	how    damagetest.Damage
}

func (d pairDamage) String() string {
	return fmt.Sprintf("%s of %s on the %s", d.how, d.kind, d.moment.name)
}

// pairSweep is a pair whose provider is off, so that the partner has the only other copy of each block.
type pairSweep struct {
	*pairRig
	rng   *rand.Rand
	want  []byte
	older damagetest.Files
}

// One mirrored file of either gateway is damaged, alone or together with a restart or with the sudden end of both. After the steps that
// weir pair verify prints, the copies are equal, and every block has its content. In the end the provider gets that content too.
//
//weir:full-only
func TestPairDamageSweep(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}
	s := &pairSweep{pairRig: r, rng: newRand(t)}
	r.onPrimary("group", "create", "other")
	r.fillVolume(1)
	r.onPrimary("wait", "--all")
	r.must(r.provider.Stop())
	for i := range byte(5) { // more than the log holds, so that the base has unsent blocks, and a shadow
		s.want = r.fillVolume(2 + i)
	}
	s.older = s.files(r.a)
	var cases []pairDamage
	for _, kind := range s.older.Kinds() {
		for _, how := range damagetest.Changes {
			for _, moment := range damageMoments {
				if d := (pairDamage{moment, kind, how}); regexp.MustCompile(*pairDamageOnly).MatchString(d.String()) {
					cases = append(cases, d)
				}
			}
		}
	}
	var counts damagetest.Counts
	defer func() { t.Logf("%v; sampled from %d cases", &counts, len(cases)) }()
	for _, i := range s.rng.Perm(len(cases))[:min(*pairDamages, len(cases))] {
		testenv.Progress(t, "%v", cases[i])
		counts.Add(s.run(cases[i]))
	}
	r.checkProviderCatchesUp()
}

func (s *pairSweep) files(m *pairMember) damagetest.Files {
	files := damagetest.Read(s.t, m.spec.Data, pairOperationBytes)
	maps.DeleteFunc(files, func(path string, _ []byte) bool {
		top, _, _ := strings.Cut(path, "/")
		return localFiles.MatchString(top)
	})
	return files
}

func (s *pairSweep) run(d pairDamage) damagetest.Outcome {
	off := 512 * s.rng.IntN((len(s.want)-64<<10)/512)
	written := s.want[off:][:64<<10]
	copy(written, bytes.Repeat([]byte{byte(1 + s.rng.IntN(255))}, len(written)))
	for _, p := range [][]byte{written, written[:512]} { // after a crash, a damaged last record cannot be told from an interrupted write
		s.withVolume(func(c *nbd.Client) error { return c.WriteAt(p, int64(off), true) })
	}

	outcome := damagetest.NotApplicable
	primary, secondary := s.paired()
	d.moment.run(primary, secondary, func(m *pairMember) {
		m.signal(syscall.SIGSTOP)
		defer m.signal(syscall.SIGCONT)
		files := s.files(m)
		if victims := files.Victims(d.kind, d.how, s.older); len(victims) > 0 {
			files.Apply(s.t, m.spec.Data, victims[s.rng.IntN(len(victims))], d.how, s.older, s.rng)
			outcome = damagetest.Automatic
		}
		s.older = files
	})
	s.a.start()
	s.b.start()
	if s.followAdvice() {
		outcome = damagetest.ByCommand
	}
	s.checkVolume(s.want)
	s.onPrimary("pair", "switch") // the repaired copy must also survive a start
	s.checkVolume(s.want)
	return outcome
}

// followAdvice does what weir pair verify says until it finds the copies equal, and reports whether that took a command.
func (r *pairRig) followAdvice() (acted bool) {
	r.t.Helper()
	testenv.Eventually(r.t, "the copies are equal", func() error {
		primary, secondary := r.paired()
		out, err := primary.try("pair", "verify")
		if err != nil && strings.Contains(out, "weir scrub") && strings.Contains(out, "restart the gateway on the secondary") {
			// After the gateway's volumes, the scrub waits for the provider, which is off.
			_, _ = harness.Run(r.ctx, r.net.On(primary.name, "timeout", "--signal=INT", "1", weirBinary, "scrub", "--data", primary.spec.Data)...)
			secondary.stop()
			secondary.start()
			acted = true
		}
		if p, _ := primary.status(); err == nil && p.Health().Rule == api.RuleNotPaired {
			return fmt.Errorf("the pair reports: %s", p.Health().Reason)
		}
		return err
	})
	return acted
}
