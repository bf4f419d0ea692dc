package system

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

// lastWrite is a kind of victim: the payload of the last record in the log.
const lastWrite = "the last write"

// inEverySample lists the cases that nothing on the damaged gateway's own disk reveals.
var inEverySample = []string{
	"flip of the last write on the primary, and both are killed",
	"flip of the last write on the secondary, and both are killed",
	"truncate of admin:users.json on the running primary",
	"delete of admin:users.json on the secondary, and a restart of the primary",
}

// irreplaceable matches the files that have no second copy on their gateway, and cannot be rebuilt.
var irreplaceable = regexp.MustCompile(`^(admin/(users.json|audit/)|access/key|certs/|web/|nbd-tls/|members)`)

// pairSweep is a pair whose provider is off, so that the partner has the only other copy of each
// block.
type pairSweep struct {
	*pairRig
	rng   *rand.Rand
	want  []byte
	older damagetest.Files
}

// One mirrored file of either gateway is damaged, alone or together with a restart or with the
// sudden end of both. After the steps that weir pair verify prints, the copies are equal, and every
// block has its content. A file without a checksum is repaired, or its good version is saved. In
// the end the provider gets the content too.
//
//weir:full-only
func TestPairDamageSweep(t *testing.T) {
	r := newOperationRig(t, "--epoch", "1h") // no seal records where the log ends
	if r == nil {
		return
	}

	s := &pairSweep{pairRig: r, rng: newRand(t)}
	r.onPrimary("group", "create", "other")
	r.onPrimary("token", "create", "t", "--role", "viewer")
	r.onPrimary("volume", "access", "set", "v", "--sharing", "on")
	r.fillVolume(1)
	r.onPrimary("wait", "--all")
	r.must(r.provider.Stop())

	for i := range byte(5) { // more than the log holds, so that the base has unsent blocks, and a shadow
		s.want = r.fillVolume(2 + i)
	}

	s.older = s.files(r.a)

	var cases []pairDamage
	for _, kind := range append(s.older.Kinds(), lastWrite) {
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

	s.rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	for i, d := range cases {
		if i < *pairDamages || slices.Contains(inEverySample, d.String()) {
			testenv.Progress(t, "%v", d)
			counts.Add(s.run(d))
		}
	}

	r.checkProviderCatchesUp()
}

func (s *pairSweep) files(m *pairMember) damagetest.Files {
	files := damagetest.Read(s.t, m.spec.Data, 4*pairOperationBytes)
	maps.DeleteFunc(files, func(path string, _ []byte) bool {
		top, _, _ := strings.Cut(path, "/")
		return localFiles.MatchString(top)
	})
	return files
}

func (s *pairSweep) run(d pairDamage) damagetest.Outcome {
	off := 512 * s.rng.IntN((len(s.want)-64<<10)/512)
	written := s.want[off:][:64<<10]
	for i := range written {
		written[i] = byte(1 + s.rng.IntN(255))
	}

	s.withVolume(func(c *nbd.Client) error { return c.WriteAt(written, int64(off), true) })

	outcome, victim := damagetest.NotApplicable, ""
	primary, secondary := s.paired()
	d.moment.run(primary, secondary, func(m *pairMember) {
		m.signal(syscall.SIGSTOP)
		defer m.signal(syscall.SIGCONT)

		files := s.files(m)
		targets, kind := files, d.kind
		if kind == lastWrite {
			targets, kind = onlyContent(files, written), "groups:main:log-N.seg"
		}

		if victims := targets.Victims(kind, d.how, s.older); len(victims) > 0 {
			victim = victims[s.rng.IntN(len(victims))]
			targets.Apply(s.t, m.spec.Data, victim, d.how, s.older, s.rng)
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

	if irreplaceable.MatchString(victim) && s.putBack(victim, s.older[victim]) {
		outcome = damagetest.ByCommand
	}

	for _, m := range []*pairMember{s.a, s.b} {
		m.remove("pair/saved") // so that it cannot satisfy a later case
	}

	return outcome
}

// onlyContent returns the files that have the content, with zeroes in place of their other bytes.
func onlyContent(files damagetest.Files, content []byte) damagetest.Files {
	found := damagetest.Files{}
	for path, b := range files {
		if at := bytes.Index(b, content); at >= 0 {
			found[path] = append(make([]byte, at), content...)
		}
	}
	return found
}

// putBack follows the runbook if a file no longer begins with its good content, and reports whether
// it did.
func (r *pairRig) putBack(path string, good []byte) bool {
	isGood := func(file string) bool {
		b, _ := os.ReadFile(file) // it may be missing
		return bytes.HasPrefix(b, good)
	}

	primary, secondary := r.paired()
	place := filepath.Join(primary.spec.Data, path)
	if isGood(place) {
		return false
	}

	saved := slices.Concat(r.a.glob("pair/saved/*/"+path), r.b.glob("pair/saved/*/"+path))
	i := slices.IndexFunc(saved, isGood)
	if i < 0 {
		r.t.Fatalf("the good copy of %s was destroyed", path)
	}

	secondary.stop()
	primary.await(api.PairPrimary, api.PairAlone)
	primary.stop()

	if dir := filepath.Dir(path); dir == "web" || dir == "nbd-tls" { // a certificate and its key belong together
		for _, other := range slices.Concat(r.a.glob("pair/saved/*/"+dir+"/*"), r.b.glob("pair/saved/*/"+dir+"/*")) {
			run(r.t, r.ctx, "cp", other, filepath.Dir(place))
		}
	}

	run(r.t, r.ctx, "cp", saved[i], place)
	primary.start()
	secondary.start()
	r.paired()

	if !isGood(filepath.Join(secondary.spec.Data, path)) {
		r.t.Fatalf("%s was put back, and is not on the secondary", path)
	}
	return true
}

// followAdvice does what weir pair verify says until it finds the copies equal, and reports whether
// that took a command.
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
