package system

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// journalModel changes the volume v once a second, and knows its content at the end of each of
// those seconds.
type journalModel struct {
	t   *testing.T
	ctx context.Context
	rng *rand.Rand

	content []byte
	seconds []journalSecond
	since   map[[sha256.Size]byte]int // for every content that the volume has had: the first second that may show it
}

type journalSecond struct {
	time    time.Time
	content []byte
}

func (s journalSecond) text() string { return s.time.Format(time.DateTime) }

// newJournalModel leaves most of the history of volume v to the journal. Only a node accepts such a
// short rule.
func newJournalModel(t *testing.T, ctx context.Context, gateway, node *harness.Daemon, content []byte) *journalModel {
	m := &journalModel{
		t:       t,
		ctx:     ctx,
		rng:     newRand(t),
		content: bytes.Clone(content),
		since:   map[[sha256.Size]byte]int{},
	}
	m.note()
	m.weir(gateway, "wait", "v")
	awaitSuccess(t, node, "snapshot", "retention", "v", "--keep-last", "2", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	return m
}

func (m *journalModel) weir(d *harness.Daemon, args ...string) string {
	m.t.Helper()
	return weir(m.t, m.ctx, d, args...)
}

func (m *journalModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *journalModel) note() {
	hash := sha256.Sum256(m.content)
	if _, known := m.since[hash]; !known {
		m.since[hash] = len(m.seconds)
	}
}

// write makes n writes of a few bytes, of new blocks, or of zeroes. Each is one whole request, so a
// point has it entirely or not at all.
func (m *journalModel) write(gateway *harness.Daemon, n int) {
	host := dialNBD(m.t, gateway, "v")
	for range n {
		off := m.rng.IntN(len(m.content)/4096-8) * 4096
		p := m.content[off : off+4096*(1+m.rng.IntN(8))]
		switch m.rng.IntN(4) {
		case 0:
			copy(p, pattern(m.rng.Uint64(), len(p)))
		case 1:
			clear(p)
		default:
			copy(p[m.rng.IntN(4000):], fmt.Sprint(m.rng.Uint64()))
		}

		m.must(host.WriteAt(p, int64(off), false))
		m.note()
	}

	m.must(errors.Join(host.Flush(), host.Close()))
}

// endSecond waits for the commit, and then for the end of that second.
func (m *journalModel) endSecond(gateway *harness.Daemon) {
	m.note()
	m.weir(gateway, "wait", "v")
	second := time.Now().Truncate(time.Second)
	m.seconds = append(m.seconds, journalSecond{second, bytes.Clone(m.content)})
	testenv.Progress(m.t, "second %d is written", len(m.seconds)-1)
	time.Sleep(time.Until(second.Add(time.Second)))
}

func (m *journalModel) writeSeconds(gateway *harness.Daemon, n int) {
	for range n {
		m.write(gateway, 1+m.rng.IntN(5))
		m.endSecond(gateway)
	}
}

// awaitRetention waits until retention has nothing left to delete, so that only the journal has the
// other points of a volume's group.
func awaitRetention(t *testing.T, ctx context.Context, d *harness.Daemon, volume string) {
	testenv.Until(t, "retention has deleted the expired points", func() bool {
		var plan api.RetentionPlan
		if err := json.Unmarshal([]byte(weir(t, ctx, d, "snapshot", "retention", volume, "--json")), &plan); err != nil {
			t.Fatal(err)
		}
		return len(plan.Drops)+plan.Unlisted == 0
	})
}

// export returns the volume in a second, and whether the point was assembled. It returns nil if
// there is no such point.
func (m *journalModel) export(d *harness.Daemon, s journalSecond) (content []byte, assembled bool) {
	file := filepath.Join(m.t.TempDir(), "v.raw")
	out, err := harness.Run(m.ctx, weirBinary, "snapshot", "export", "v@"+s.text(), file, "--data", d.Data)
	if err != nil && strings.Contains(out+err.Error(), "no point is as old") {
		return nil, false
	}
	m.must(err)
	content, err = os.ReadFile(file)
	m.must(err)
	return content, strings.Contains(out, "assembled from the journal")
}

// compare checks n random seconds. A kill may lose the last moments of a journal, so a few may show
// an earlier state, but never another.
func (m *journalModel) compare(d *harness.Daemon, n int) {
	awaitRetention(m.t, m.ctx, d, "v")

	var exact, assembled int
	chosen := m.rng.Perm(len(m.seconds))[:min(n, len(m.seconds))]
	for _, i := range chosen {
		got, fromJournal := m.export(d, m.seconds[i])
		testenv.Progress(m.t, "second %d is exported", i)

		first, known := m.since[sha256.Sum256(got)]
		switch {
		case bytes.Equal(got, m.seconds[i].content):
			exact++
		case got == nil, known && first <= i:
			m.t.Logf("second %d (%s) shows an earlier state", i, m.seconds[i].text())
		default:
			m.t.Errorf("second %d (%s) shows a state that the volume did not have until then", i, m.seconds[i].text())
		}

		if fromJournal {
			assembled++
		}
	}

	testenv.Progress(m.t, "of %d seconds, %d are exact, and %d were assembled", len(chosen), exact, assembled)
	if 3*exact < 2*len(chosen) || assembled == 0 {
		m.t.Errorf("of %d seconds, only %d are exact, and %d were assembled", len(chosen), exact, assembled)
	}
}

// Any second of the journal gives the content that the volume had, through kills, resizes, bursts
// and reverts in a cluster of three, and also after the source site is lost.
//
//weir:extra
func TestJournal(t *testing.T) {
	rounds := 4
	if testing.Short() {
		rounds = 1
	}

	ctx := testContext(t, 15*time.Minute)
	c := startCluster(t, ctx)
	weir(t, ctx, c.gateway, "volume", "create", "v", "1M")
	m := newJournalModel(t, ctx, c.gateway, c.nodes["p1"], make([]byte, 1<<20))
	m.writeSeconds(c.gateway, 2)

	restartNode := func(name string) {
		m.must(c.nodes[name].Kill())
		m.writeSeconds(c.gateway, 1)
		c.nodes[name] = start(t, ctx, c.nodes[name].Spec)
	}

	events := []func(){
		func() { restartNode(c.leader(t, ctx)) },
		func() {
			m.write(c.gateway, 3)
			m.must(c.gateway.Kill())
			c.gateway = start(t, ctx, c.gateway.Spec)
			_, _ = harness.Run(ctx, weirBinary, "session", "forget", "v", "--data", c.gateway.Data) // the kill may precede the record of a logout
		},
		func() {
			m.content = append(m.content, make([]byte, 256<<10)...)
			m.weir(c.gateway, "volume", "resize", "v", fmt.Sprint(len(m.content)))
		},
		func() { m.write(c.gateway, 200) },
		func() {
			to := m.seconds[m.rng.IntN(len(m.seconds))]
			want, _ := m.export(c.gateway, to) // compare judges whether the second is exact
			if want == nil {
				return
			}
			m.weir(c.gateway, "restore", "v", "--at", to.text(), "--yes")
			clear(m.content) // a revert does not shrink the volume
			copy(m.content, want)
		},
	}

	for range rounds {
		for _, i := range m.rng.Perm(len(events)) {
			events[i]()
			m.endSecond(c.gateway)
			m.writeSeconds(c.gateway, 1)
		}
	}

	m.compare(c.gateway, 8*rounds)

	m.writeSeconds(c.gateway, 4)
	good := m.seconds[len(m.seconds)-4]
	awaitRetention(t, ctx, c.gateway, "v")
	m.must(c.gateway.Kill())
	node, disk := c.nodes[nodeNames[1]], filepath.Join(c.dir, "v.img")
	failover := []string{"failover", "gw/main", "--at", good.text(), "--force", "--dir", c.dir, "--disk", "v=" + disk}
	wants(t, m.weir(node, append(failover, "--dry-run")...), "assembled from the journal", "the nearest stored point is")
	wants(t, m.weir(node, failover...), "assembled from the journal", "the requested time")

	got, err := os.ReadFile(disk)
	if err != nil || !bytes.Equal(got, good.content) {
		t.Errorf("the disk of the failover does not have the second %s: %v", good.text(), err)
	}
}

// The journal has the seconds before a failover, those at the standby site, and those after the
// failback.
//
//weir:extra
func TestJournalThroughAFailback(t *testing.T) {
	s := startServedSites(t)
	m := newJournalModel(t, s.ctx, s.gateway, s.provider, s.model["v"])
	m.writeSeconds(s.gateway, 4)
	s.model["v"] = bytes.Clone(m.content)
	s.failOver()
	m.content = bytes.Clone(s.model["v"])
	m.note()
	m.writeSeconds(s.standby, 3)
	s.hold()
	s.proceed()
	s.awaitStage(api.StageDone)
	m.writeSeconds(s.gateway, 4)
	m.compare(s.gateway, len(m.seconds))
}

// The journal is part of the rule, shows in the status, keeps a time from deleting another point,
// and raises the oldest release only when it is asked for.
func TestJournalRule(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	rule := func(flags ...string) string {
		return weir(t, ctx, d, append([]string{"snapshot", "retention", "v", "--yes"}, flags...)...)
	}

	weir(t, ctx, d, "wait", "v")
	wants(t, rule(), "a journal of 24 hours")
	wants(t, rule("--keep-last", "0", "--keep-journal", "0"), "keeps every point, and named")
	wants(t, rule("--default"), "a journal of 24 hours")
	rule("--keep-last", "0")
	wants(t, rule("--keep-journal", "7d"), "keeps every point, a journal of 7 days")
	wants(t, rule("--keep-daily", "3", "--keep-journal", "90m"), "keeps 1 last, 3 daily, a journal of 90 minutes")
	wants(t, rule("--keep-journal", "0"), "keeps 1 last, 3 daily, and named")
	wants(t, declined(t, ctx, d, 2, "snapshot", "retention", "v", "--keep-journal", "31d"), "between 0 and 30d")
	weir(t, ctx, d, "cluster", "defaults", "--keep-weekly", "2")
	wants(t, weir(t, ctx, d, "cluster", "defaults", "--keep-journal", "2d"), "9 daily, 2 weekly, a journal of 2 days")

	m := newJournalModel(t, ctx, d, d, make([]byte, 1<<20))
	weir(t, ctx, d, "snapshot", "create", "v@earlier")
	m.writeSeconds(d, 1)

	for range 3 {
		m.write(d, 1)
		weir(t, ctx, d, "wait", "v")
	}

	second := m.seconds[0]
	awaitRetention(t, ctx, d, "v")
	wants(t, declined(t, ctx, d, 2, "snapshot", "delete", "v@"+second.text()), "only in the journal")
	wants(t, weir(t, ctx, d, "snapshot", "name", "v@"+second.text(), "kept"), "assembled from the journal", "the requested time")
	m.compareNamed(d, "kept", second)
	testenv.Until(t, "the status shows the journal", func() bool { return strings.Contains(weir(t, ctx, d, "status"), "the journal reaches back to") })
}

// The journal starts at a stored point, which may be a snapshot. The expiry of that snapshot must
// not remove the seconds after it.
//
//weir:extra
func TestJournalOutlastsAnExpiredSnapshot(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	weir(t, ctx, d, "snapshot", "retention", "v", "--keep-last", "0")
	weir(t, ctx, d, "snapshot", "create", "v@first")
	m := newJournalModel(t, ctx, d, d, make([]byte, 1<<20))
	m.writeSeconds(d, 4)
	awaitRetention(t, ctx, d, "v")

	weir(t, ctx, d, "snapshot", "name", "v@first", "first", "--expire", "1s")
	testenv.Until(t, "the snapshot has expired", func() bool { return !strings.Contains(weir(t, ctx, d, "snapshot", "list", "v"), "first") })
	awaitRetention(t, ctx, d, "v")

	for _, second := range m.seconds {
		if got, _ := m.export(d, second); !bytes.Equal(got, second.content) {
			t.Errorf("the second %s cannot be recovered", second.text())
		}
	}
}

func (m *journalModel) compareNamed(d *harness.Daemon, name string, want journalSecond) {
	got := make([]byte, len(want.content))
	m.must(dialNBD(m.t, d, "v@"+name).ReadAt(got, 0))
	if !bytes.Equal(got, want.content) {
		m.t.Errorf("snapshot %s does not have the second %s", name, want.text())
	}
}

// A cluster that was started with keep_last has a default rule without a journal. Until an operator
// sets a default, --default gives a group the built-in rule, which must include its journal.
func TestDefaultRuleKeepsTheJournal(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M", "--keep-last", "10"))
	weir(t, ctx, d, "wait", "v")
	weir(t, ctx, d, "snapshot", "retention", "v", "--keep-last", "10", "--keep-journal", "24h")

	weir(t, ctx, d, "snapshot", "retention", "v", "--default")
	wants(t, weir(t, ctx, d, "snapshot", "retention", "v"), "9 daily, a journal of 24 hours")
}
