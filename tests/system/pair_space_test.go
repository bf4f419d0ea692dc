package system

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	bulkVolumeBytes = 96 << 20
	nearlyFullBytes = 10 << 20
	ampleBytes      = 512 << 20
)

// leaveFree resizes the member's file system so that n bytes are free.
func (m *pairMember) leaveFree(n int64) {
	disk := filepath.Dir(m.spec.Data)
	testenv.Eventually(m.rig.t, "the disk is resized", func() error {
		var st syscall.Statfs_t
		m.rig.must(syscall.Statfs(disk, &st))
		return syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("size=", int64(st.Blocks-st.Bfree)*st.Bsize+n))
	})
}

// bulkHost writes large amounts to the volume bulk. It reconnects, but fails at any error reply.
type bulkHost struct {
	rig    *pairRig
	volume *reconnecting
	model  []byte
	writes uint64
}

// newBulkRig returns a pair with the volumes of a pairHost and a bulkHost, or nil as newPairRig
// does.
func newBulkRig(t *testing.T) (*pairRig, *pairHost, *bulkHost) {
	r := newPairRig(t, append([]string{"--volume", fmt.Sprint("bulk:", bulkVolumeBytes)}, pairHostFlags...)...)
	if r == nil {
		return nil, nil, nil
	}
	r.join(r.b, r.initPair())
	r.paired()

	host := newPairHost(r, newRand(t))
	dial := func() (hostConnection, error) {
		c, err := nbd.Dial(pairNBD, "bulk")
		return nbdDevice{c}, err
	}
	return r, host, &bulkHost{rig: r, volume: &reconnecting{host: host, dial: dial}, model: make([]byte, bulkVolumeBytes)}
}

func (h *bulkHost) write(off, n int64) {
	h.rig.t.Helper()
	for end := off + n; off < end; off += 1 << 20 {
		h.writes++
		data := pattern(h.writes, 1<<20)
		h.rig.must(h.volume.WriteAt(data, off, false))
		copy(h.model[off:], data)
	}
}

func (h *bulkHost) check() {
	h.rig.t.Helper()
	got := make([]byte, 1<<20)
	for off := 0; off < len(h.model); off += len(got) {
		h.rig.must(h.volume.ReadAt(got, int64(off)))
		if !bytes.Equal(got, h.model[off:][:len(got)]) {
			h.rig.t.Fatalf("the volume differs from the host's writes at offset %d", off)
		}
	}
}

// With each member nearly full in turn, hosts write more than that member can take. No write fails
// or is lost, and the status names the member.
//
//weir:extra
func TestPairWithAShortMember(t *testing.T) {
	r, host, bulk := newBulkRig(t)
	if r == nil {
		return
	}

	const amount = bulkVolumeBytes / 2
	primary, secondary := r.paired()
	host.start()
	secondary.leaveFree(4 * nearlyFullBytes)
	primary.awaitProblem("could not take the hosts' writes")
	secondary.awaitProblem("could not take the hosts' writes")
	if out, err := primary.try("pair", "switch"); err == nil || !strings.Contains(out, "short of disk space") {
		t.Errorf("a switch to the short secondary: %s, %v", out, err)
	}
	if out, _ := secondary.try("status"); strings.HasPrefix(out, "weir  ") || !strings.Contains(out, "free of") {
		t.Errorf("the secondary's status lacks its name or its disk:\n%s", out)
	}

	bulk.write(0, amount)
	primary.awaitProblem("cannot catch up")
	secondary.leaveFree(ampleBytes)
	primary, secondary = r.paired()

	testenv.Progress(t, "the primary is short")
	primary.leaveFree(nearlyFullBytes)
	bulk.write(amount, amount)
	secondary.awaitProblem("cannot catch up")
	host.stopAndCheck()
	bulk.check()

	primary.leaveFree(ampleBytes)
	r.checkEqual()
	r.onPrimary("wait", "--all")
	r.onPrimary("verify")
	r.checkReplicationContinued()
}

// While both members are short, the role stays where it is. It moves once the secondary has space,
// even without the witness.
//
//weir:full-only
func TestPairWithTwoShortMembers(t *testing.T) {
	r, host, _ := newBulkRig(t)
	if r == nil {
		return
	}

	primary, secondary := r.paired()
	secondary.leaveFree(46 << 20)
	primary.leaveFree(28 << 20)
	primary.awaitProblem("the hosts' writes may fail")
	for range 200 { // these small writes outlast the measurements that precede a handover
		r.must(host.count())
		time.Sleep(pairHostPace)
	}
	if primary.logged("so it stops") > 0 {
		t.Fatal("the primary has handed over to a short secondary")
	}

	r.must(r.provider.Stop())
	secondary.leaveFree(ampleBytes)
	secondary.await(api.PairPrimary, api.PairAlone, api.PairResyncing, api.PairPaired)
	r.must(host.checkCounter(host.counter))
	r.must(host.count())
}

// logged counts a text in the member's log.
func (m *pairMember) logged(text string) int {
	log, err := os.ReadFile(m.spec.Log)
	m.rig.must(err)
	return bytes.Count(log, []byte(text))
}

// A short secondary leaves the role to a primary that restarts, and takes over from one that stays
// away. It hands over again, although it has done so a moment ago.
//
//weir:extra
func TestPairRestartsBesideAShortSecondary(t *testing.T) {
	r, host, _ := newBulkRig(t)
	if r == nil {
		return
	}

	short, ample := r.paired()
	awaitRoles := func() {
		ample.await(api.PairPrimary, api.PairPaired)
		ample.awaitProblem("could not take the hosts' writes")
		r.must(host.checkCounter(host.counter))
		r.must(host.count())
	}
	r.must(host.count())
	short.leaveFree(4 * nearlyFullBytes)
	awaitRoles()
	if out, _ := ample.try("status"); !strings.Contains(out, "takeover not possible; ") {
		t.Errorf("the pair's summary does not name the short member:\n%s", out)
	}

	for _, end := range []func(){ample.kill, ample.stop} {
		resyncs := ample.logged("event=pair.resync")
		end()
		short.awaitProblem("leaves its partner time to return")
		ample.start()
		awaitRoles()
		if ample.logged("event=pair.resync") != resyncs {
			t.Fatal("the short secondary has served, although the primary has returned")
		}
	}

	testenv.Progress(t, "the primary stays away")
	ample.stop()
	short.await(api.PairPrimary, api.PairAlone)
	r.must(host.checkCounter(host.counter))
	ample.start()
	awaitRoles()
}

// A secondary whose disk is full leaves once, and returns when it has space. Both members name the
// disk as the only cause.
//
//weir:extra
func TestPairWithAFullSecondary(t *testing.T) {
	r, host, bulk := newBulkRig(t)
	if r == nil {
		return
	}

	primary, secondary := r.paired()
	secondary.leaveFree(0)
	bulk.write(0, nearlyFullBytes)
	secondary.awaitProblem("cannot catch up")
	primary.awaitProblem("cannot catch up")

	for range 200 { // these small writes outlast several attempts to catch up
		r.must(host.count())
		time.Sleep(pairHostPace)
	}
	for m, state := range map[*pairMember]string{primary: api.PairAlone, secondary: api.PairDisconnected} {
		p, err := m.status()
		r.must(err)
		if p.State != state || len(p.Problems) != 1 || !strings.Contains(p.Problems[0].Reason, "short of disk space") {
			t.Errorf("%s is %s: %v", m.name, p.Summary(), p.Problems)
		}
	}

	secondary.leaveFree(ampleBytes)
	r.checkEqual()
	bulk.check()
}

// An import that does not fit gets no advice to adopt the image, which a pair would refuse.
//
//weir:extra
func TestPairImportWithoutSpace(t *testing.T) {
	r, _, _ := newBulkRig(t)
	if r == nil {
		return
	}

	image := filepath.Join(r.dir, "image.raw")
	r.must(os.WriteFile(image, pattern(1, bulkVolumeBytes), 0o644))
	primary, secondary := r.paired()
	secondary.stop() // otherwise the primary would hand over
	primary.await(api.PairPrimary, api.PairAlone)
	primary.leaveFree(bulkVolumeBytes / 2)

	out, err := primary.try("volume", "import", "big", image)
	if said := fmt.Sprint(out, err); strings.Contains(said, "--adopt") || !strings.Contains(said, "on both gateways") {
		t.Errorf("the import: %s", said)
	}
}

// A secondary that was away has space only for the primary's present data. It catches up, although
// the host has discarded at high offsets and written at low ones.
//
//weir:full-only
func TestPairResyncFreesFirst(t *testing.T) {
	r, _, bulk := newBulkRig(t)
	if r == nil {
		return
	}

	const amount = bulkVolumeBytes / 2
	bulk.write(amount, amount)
	r.onPrimary("wait", "--all")
	primary, secondary := r.paired()
	awaitDestaged := func(state string, ok func(data int64) bool) {
		testenv.Until(t, state, func() bool { return ok(firstData(r, primary)) })
	}
	awaitDestaged("the data is in the base", func(data int64) bool { return data == amount })

	secondary.stop()
	r.must(bulk.volume.do(func(c hostConnection) error { return nbdLost(c.(nbdDevice).Trim(amount, amount, false)) }))
	clear(bulk.model)
	bulk.write(0, amount)
	primary.weir("wait", "--all")
	awaitDestaged("the new data is in the base", func(data int64) bool { return data == 0 })

	secondary.leaveFree(amount / 2)
	secondary.start()
	r.checkEqual()
	bulk.check()
}

// firstData returns the offset of the first data in the base of the volume bulk, or -1.
func firstData(r *pairRig, m *pairMember) int64 {
	const seekData = 3 // SEEK_DATA
	bases, err := filepath.Glob(filepath.Join(m.spec.Data, "groups/main/base-*.raw"))
	r.must(err)

	for _, path := range bases {
		if info, err := os.Stat(path); err != nil || info.Size() != bulkVolumeBytes {
			continue
		}
		f, err := os.Open(path)
		r.must(err)
		off, err := f.Seek(0, seekData)
		if errors.Join(err, f.Close()) == nil {
			return off
		}
	}
	return -1
}
