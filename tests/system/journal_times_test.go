package system

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// timesModel extends the journal's model to wrong clocks and slow links. Its seconds are instants
// between two writes, by the true clock.
type timesModel struct {
	*journalModel
	c *cluster

	// owed holds the seconds whose content had a point by then, so that only a loss can remove them.
	owed map[int]bool
}

// step writes, and records an instant afterwards. If owed is set, it first waits for the commit.
func (m *timesModel) step(owed bool) {
	m.write(m.c.gateway, 1+m.rng.IntN(3))
	if owed {
		m.weir(m.c.gateway, "wait", "v")
		m.awaitTimeOfNewestPoint()
	}

	// The pauses keep the instant apart from the writes, by more than a point may appear too early.
	time.Sleep(150 * time.Millisecond)
	m.owed[len(m.seconds)] = owed
	m.seconds = append(m.seconds, journalSecond{time.Now(), bytes.Clone(m.content)})
	testenv.Progress(m.t, "second %d is written", len(m.seconds)-1)
	time.Sleep(150 * time.Millisecond)
}

// awaitTimeOfNewestPoint returns when that time has passed, unless it is from a clock that is ahead.
// After a commit was delayed, the next points may appear later by up to the clock tolerance.
func (m *timesModel) awaitTimeOfNewestPoint() {
	newest, _, err := m.c.gateway.Client.SnapshotsBefore(m.ctx, api.DefaultGroup, 0, 1)
	m.must(err)
	if ahead := time.Until(newest[0].Time); ahead <= rpc.ClockTolerance {
		time.Sleep(ahead)
	}
}

func (m *timesModel) setClock(name string, off time.Duration) {
	d := m.c.gateway
	if name != gatewayClock {
		d = m.c.nodes[name]
	}
	m.c.setClock(m.t, name, off)
	testenv.Eventually(m.t, "the clock is set", func() error { return tells(m.ctx, d, off) })
	time.Sleep(300 * time.Millisecond) // tells cannot see a small difference
}

// skew writes while a clock is wrong. By a clock that is ahead, the points are from the future, so
// nothing is owed for their seconds.
func (m *timesModel) skew(name string, off time.Duration) {
	m.t.Logf("from second %d on, the clock of %s is off by %v", len(m.seconds), name, off)
	m.setClock(name, off)
	for range 2 {
		m.step(true)
		m.owed[len(m.seconds)-1] = off < 0
	}
	m.setClock(name, 0)
	m.step(true)
}

// stallLink writes while nothing reaches the node, so that the gateway merges the epochs.
func (m *timesModel) stallLink() {
	link := m.c.proxies["p1"]
	link.Set(harness.Trouble{StallTo: true})
	for range 8 {
		m.step(false)
	}

	link.Set(harness.Trouble{Delay: 300 * time.Millisecond})
	m.step(false)
	link.Set(harness.Trouble{})
	m.step(true)
}

// overwrite puts an earlier copy of the gateway's directory back, and overwrites the group with it.
// The two histories then use the same numbers. It returns a second of the replaced history.
func (m *timesModel) overwrite() journalSecond {
	data, backup := m.c.gateway.Data, filepath.Join(m.c.dir, "backup")
	restart := func(meanwhile ...string) {
		m.must(m.c.gateway.Stop())
		run(m.t, m.ctx, append([]string{"sh", "-c"}, meanwhile...)...)
		m.c.gateway = start(m.t, m.ctx, m.c.gateway.Spec)
	}

	// Equal writes take equally many numbers.
	fill := func(value byte) {
		host := dialNBD(m.t, m.c.gateway, "v")
		copy(m.content, bytes.Repeat([]byte{value}, 4096))
		m.must(host.WriteAt(m.content[:4096], 0, true))
		m.must(host.Close())
		m.endSecond(m.c.gateway)
		m.seconds[len(m.seconds)-1].time = time.Now()
		time.Sleep(150 * time.Millisecond)
	}

	earlier := bytes.Clone(m.content)
	restart(`cp -a "$0" "$1"`, data, backup)
	for value := range byte(3) {
		fill(1 + value)
	}
	replaced := m.seconds[len(m.seconds)-2]

	restart(`rm -r "$0" && mv "$1" "$0"`, data, backup)
	testenv.Eventually(m.t, "the group is overwritten", func() error {
		_, err := harness.Run(m.ctx, weirBinary, "group", "overwrite", "--force", "--data", data)
		return err
	})

	m.content = earlier
	for value := range byte(3) {
		fill(11 + value)
	}
	return replaced
}

// check exports each second, and returns how often each answer was printed. An owed second must be
// exact, unless the node has reported a loss.
func (m *timesModel) check(lossReported bool) (answers map[string]int) {
	answers = map[string]int{}
	file := filepath.Join(m.t.TempDir(), "v.raw")
	for i, second := range m.seconds {
		at := "v@" + second.time.Format(time.RFC3339Nano)
		out, err := harness.Run(m.ctx, weirBinary, "snapshot", "export", at, file, "--data", m.c.gateway.Data)
		testenv.Progress(m.t, "second %d: %s", i, out)
		if err != nil && lossReported && strings.Contains(out+err.Error(), "no point is as old") {
			continue
		}

		m.must(err)
		got, err := os.ReadFile(file)
		m.must(err)
		m.must(os.Remove(file))

		exact := bytes.Equal(got, second.content)
		switch first, known := m.since[sha256.Sum256(got)]; {
		case !known || first > i:
			m.t.Errorf("second %d shows a state that the volume did not have until then: %s", i, out)
		case !exact && strings.Contains(out, "nothing changed"):
			m.t.Errorf("second %d lacks changes: %s", i, out)
		case !exact && m.owed[i] && !lossReported:
			m.t.Errorf("second %d has gone without a report: %s", i, out)
		}

		for _, answer := range []string{"; nothing changed", "; changes between"} {
			answers[answer] += strings.Count(out, answer)
		}
	}

	return answers
}

// With clocks that are wrong and jump, a stalled link, an overwritten group and a full node, the
// content is never later than the time, "nothing changed" is true whenever it is printed, and a
// second that has gone early was reported.
//
//weir:extra
func TestJournalTimes(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	c := &cluster{dir: t.TempDir(), names: []string{"p1"}, proxies: map[string]*harness.Proxy{}, clocks: true}
	nodeData := filepath.Join(c.dir, "p1")
	memoryDisk(t, ctx, nodeData)
	c.setClock(t, "p1", 0)
	c.setClock(t, gatewayClock, 0)
	c.start(t, ctx)

	weir(t, ctx, c.gateway, "volume", "create", "v", "1M")
	m := &timesModel{newJournalModel(t, ctx, c.gateway, c.nodes["p1"], make([]byte, 1<<20)), c, map[int]bool{}}
	m.step(true)

	events := []func(){
		func() { m.skew(gatewayClock, -30*time.Second) },
		func() { m.skew(gatewayClock, -3*time.Second) },
		func() { m.skew(gatewayClock, 30*time.Second) },
		func() { m.skew("p1", -10*time.Minute) },
		func() { m.skew("p1", 48*time.Hour) },
		m.stallLink,
	}

	for _, i := range m.rng.Perm(len(events)) {
		events[i]()
		m.step(true)
	}

	// Both sites show a difference that lasts.
	m.setClock(gatewayClock, -30*time.Second)
	for _, d := range []*harness.Daemon{c.gateway, c.nodes["p1"]} {
		testenv.Until(t, "the status shows the clock", func() bool { return strings.Contains(m.weir(d, "status"), "behind the cluster's") })
	}
	m.setClock(gatewayClock, 0)

	replaced := m.overwrite()
	awaitRetention(t, ctx, c.gateway, "v")
	if answers := m.check(false); answers["; nothing changed"] == 0 || answers["; changes between"] == 0 {
		t.Errorf("the answers were %v", answers)
	}

	m.weir(c.gateway, "restore", "v", "--at", replaced.time.Format(time.RFC3339Nano), "--yes")
	if !bytes.Equal(readExport(t, c.gateway, "v"), replaced.content) {
		t.Error("the restore has not used the point of the replaced history")
	}

	// The node gives up its journal. Only the newer seconds depend on it, because the others have
	// been assembled.
	m.content = bytes.Clone(replaced.content)
	m.note()
	for range 5 {
		m.step(true)
	}
	awaitRetention(t, ctx, c.gateway, "v")
	m.fillNode(nodeData)
	m.check(true)
}

// fillNode takes the node's free space until an event reports that the journal was shortened.
func (m *timesModel) fillNode(data string) {
	var disk syscall.Statfs_t
	m.must(syscall.Statfs(data, &disk))
	resize := func(blocks uint64) {
		m.must(syscall.Mount("tmpfs", data, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", blocks*uint64(disk.Bsize))))
	}

	resize(disk.Blocks - disk.Bfree + 256)
	testenv.Until(m.t, "the loss is reported", func() bool {
		return strings.Contains(m.c.nodes["p1"].LogTail(), "event=journal.shortened")
	})
	resize(disk.Blocks)
}
