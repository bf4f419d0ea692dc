package intercept

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// stage is one step of a group's history: the content after it, and the states that a crash during
// it may leave.
type stage struct {
	after  contents
	middle []contents
}

// modelDisk holds the groups on one disk.
type modelDisk struct {
	t        *rapid.T
	fs       *vfstest.Mem
	pool     *Pool // nil if there is only one group
	models   []*model
	free     freeSpace
	wasShort bool // shadows may have given up content
}

func (s *modelDisk) options() Options { return s.free.apply((&scenario{pool: s.pool}).options(s.fs)) }

func (s *modelDisk) closeAll() {
	for _, m := range s.models {
		if m.group != nil {
			_ = m.group.Close() // it fails without power
			m.group = nil
		}
	}
}

// model runs random operations on a group and tracks the expected content of its volumes.
type model struct {
	*modelDisk
	dir     string
	group   *Group
	stages  []stage
	points  map[ident.Seq]contents // content of the committed points
	past    []contents             // states before the last crash; an epoch may end at one
	flushed int                    // index of the stage that a power loss must keep
	fill    byte
}

const modelVolume = 12 << 10

func (s *modelDisk) addModel() {
	t, m := s.t, &model{modelDisk: s, dir: fmt.Sprint(scenarioDir, len(s.models))}
	g, err := Create(m.dir, m.options())
	if err != nil {
		t.Fatal(err)
	}

	m.group = g
	first := make(contents)
	for _, name := range []string{"a", "b"} {
		if _, err := g.CreateVolume(VolumeSpec{Name: name, Size: modelVolume, BlockSize: 512}); err != nil {
			t.Fatal(err)
		}
		first[name] = make([]byte, modelVolume)
	}

	m.stages = []stage{{after: first}}
	m.points = map[ident.Seq]contents{0: {"a": make([]byte, modelVolume), "b": make([]byte, modelVolume)}}
	s.models = append(s.models, m)
}

func (m *model) now() contents { return m.stages[len(m.stages)-1].after }

func (m *model) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// draw returns a write whose bytes differ from those of earlier writes.
func (m *model) draw() write { return m.drawAt(m.volume()) }

func (m *model) drawAt(v *Volume) write {
	off := v.Size() - rapid.Int64Range(1, v.Size()).Draw(m.t, "from the end")
	n := rapid.Int64Range(1, min(v.Size()-off, 6000)).Draw(m.t, "n")
	w := write{volume: v.Name(), off: off, n: n}
	if rapid.IntRange(0, 4).Draw(m.t, "zero") > 0 {
		m.fill = m.fill%255 + 1
		w.data = fill(m.fill, int(n))
	}
	return w
}

func (m *model) do(w write) error {
	v, err := m.group.Volume(w.volume)
	if err != nil {
		return err
	}
	if w.data == nil {
		return v.Trim(w.off, w.n, false)
	}
	return v.WriteAt(w.data, w.off, false)
}

// add ends a stage of unordered writes. A crash during the stage may keep any subset of them.
func (m *model) add(after contents, writes []write) {
	m.stages = append(m.stages, stage{after: after, middle: orders(m.now(), writes, nil)})
}

// orders returns the results of applying subsets of writes to base in any order. Writes marked in
// must are always included.
func orders(base contents, writes []write, must []bool) []contents {
	var out []contents
	enough := true
	for _, b := range must {
		enough = enough && !b
	}

	if enough {
		out = append(out, base)
	}

	for i := range writes {
		next := base.clone()
		next.apply(writes[i])
		rest := append(append([]write(nil), writes[:i]...), writes[i+1:]...)
		var restMust []bool
		if must != nil {
			restMust = append(append([]bool(nil), must[:i]...), must[i+1:]...)
		}
		out = append(out, orders(next, rest, restMust)...)
	}

	return out
}

func (m *model) read() contents {
	c := make(contents)
	for _, v := range m.group.Volumes() {
		p := make([]byte, v.Size())
		m.check(v.ReadAt(p, 0))
		c[v.Name()] = p
	}
	return c
}

// one performs a single acknowledged write.
func (m *model) one() { m.acknowledged(m.draw()) }

func (m *model) acknowledged(w write) {
	after := m.now().clone()
	after.apply(w)
	m.check(m.do(w))
	m.add(after, []write{w})
}

// batch submits several writes together. They apply in slice order.
func (m *model) batch() {
	var ops []target.WriteOp
	v := m.volume()
	n := rapid.IntRange(1, 5).Draw(m.t, "ops")
	for range n {
		w := m.drawAt(v)
		if w.data == nil {
			w.data = make([]byte, w.n)
		}
		ops = append(ops, target.WriteOp{Data: w.data, Off: w.off})
	}

	v.WriteBatch(ops)
	for _, op := range ops {
		m.check(op.Err)
		w := write{v.Name(), op.Off, int64(len(op.Data)), op.Data}
		after := m.now().clone()
		after.apply(w)
		m.add(after, []write{w})
	}
}

// together submits concurrent writes. The result must match some order of them, and must not change
// later.
func (m *model) together() {
	writes := make([]write, rapid.IntRange(2, 3).Draw(m.t, "writers"))
	for i := range writes {
		writes[i] = m.draw()
	}

	errs := m.inParallel(writes)
	m.check(errors.Join(errs...))
	got := m.read()

	all := make([]bool, len(writes))
	for i := range all {
		all[i] = true
	}

	m.among(got, orders(m.now(), writes, all), "concurrent writes")
	m.add(got, writes)
}

func (m *model) inParallel(writes []write) []error {
	errs := make([]error, len(writes))
	var wg sync.WaitGroup
	for i := range writes {
		wg.Go(func() { errs[i] = m.do(writes[i]) })
	}
	wg.Wait()
	return errs
}

// among fails the test unless got is one of want.
func (m *model) among(got contents, want []contents, what string) {
	m.t.Helper()
	for _, c := range want {
		if got.equal(c) {
			return
		}
	}
	m.t.Fatalf("%s: content is none of %d allowed ones", what, len(want))
}

func (m *model) flush() {
	m.check(m.group.Flush())
	m.flushed = len(m.stages) - 1
}

func (m *model) seal() {
	_, err := m.group.Seal(context.Background(), rapid.SampledFrom([]string{"", "", "point"}).Draw(m.t, "name"))
	m.check(err)
}

// ship takes the next epoch, if there is one, checks its new views, and commits or returns it.
func (m *model) ship() {
	if p := m.group.Pending(); p.Epochs == 0 && !p.Overflow {
		return
	}
	m.shipOne(rapid.IntRange(0, 3).Draw(m.t, "return") == 0)
}

// changeSpace lets the disk become short of space, or recover.
func (m *model) changeSpace() {
	m.wasShort = true
	m.free.Store(rapid.SampledFrom([]int64{plentyFree, littleFree, lastFree}).Draw(m.t, "free"))
}

// overtake destages later writes while an epoch is in flight.
func (m *model) overtake() {
	m.one()
	m.overflow()
	e := m.take()
	m.one()
	m.overflow()
	m.finish(e, rapid.Bool().Draw(m.t, "return"))
}

func (m *model) take() *Epoch {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	e, err := m.group.Next(ctx)
	m.check(err)
	return e
}

// shipOne takes one epoch and finishes it.
func (m *model) shipOne(back bool) { m.finish(m.take(), back) }

// finish checks an epoch, and commits it unless it is to be returned or must be abandoned.
func (m *model) finish(e *Epoch, back bool) {
	got, err := applyEpoch(e, m.points[m.group.Ledger().Committed.End], m.wasShort)
	if m.wasShort && errors.Is(err, ErrGivenUp) {
		m.group.Abandon(e)
		m.group.Requeue(e)
		return
	}

	m.check(err)
	all := slices.Clone(m.past)
	for _, s := range m.stages {
		all = append(all, s.after)
	}

	m.among(got, all, fmt.Sprintf("epoch that ends at %d", e.End()))
	if back {
		m.group.Requeue(e)
		return
	}

	m.points[e.End()] = got
	p := ident.Point{Group: m.group.ID(), Timeline: m.group.Timeline(), End: e.End()}
	m.check(m.group.MarkSent(e, p))
	m.check(m.group.Committed(e, p, nil, m.drawSchemes(e)))
	e.Release()
}

// reopen closes the group cleanly and opens it again.
func (m *model) reopen() {
	m.check(m.group.Close())
	m.open()
	if !m.read().equal(m.now()) {
		m.t.Fatal("content differs after a restart")
	}
	m.flushed = len(m.stages) - 1
}

func (m *model) open() {
	m.t.Helper()
	g, err := Open(m.dir, m.options())
	m.check(err)
	m.group = g
}

// crash kills the process or cuts the power while writes are in flight, and recovers.
func (m *model) crash() {
	writes := make([]write, rapid.IntRange(0, 3).Draw(m.t, "writers"))
	for i := range writes {
		writes[i] = m.draw()
	}

	at := m.fs.Ops() + rapid.IntRange(1, 8).Draw(m.t, "at")
	m.fs.SetHook(func(op vfstest.Op) error {
		if op.Number >= at {
			return vfstest.ErrPowerLost
		}
		return nil
	})

	acked := make([]bool, len(writes))
	for i, err := range m.inParallel(writes) {
		acked[i] = err == nil
	}

	m.fs.PowerOff()
	m.closeAll()

	kill := rapid.Bool().Draw(m.t, "kill")
	if kill {
		m.fs = m.fs.AfterKill()
	} else {
		m.fs = m.fs.AfterPowerLoss()
	}

	m.recover(kill, writes, acked)
	for _, o := range m.models {
		if o != m {
			o.recover(kill, nil, nil)
		}
	}
}

// recover opens the group after a crash that came while writes were in flight.
func (m *model) recover(kill bool, writes []write, acked []bool) {
	allowed := orders(m.now(), writes, acked)
	if !kill {
		allowed = orders(m.now(), writes, nil)
		for i := m.flushed; i < len(m.stages); i++ {
			allowed = append(allowed, m.stages[i].after)
			if i > m.flushed {
				allowed = append(allowed, m.stages[i].middle...)
			}
		}
	}

	m.open()
	got := m.read()
	m.among(got, allowed, fmt.Sprintf("crash (kill %v)", kill))

	for _, s := range m.stages {
		m.past = append(m.past, s.after)
	}

	m.stages = []stage{{after: got}}
	m.flushed = 0
}

// Random operations, crashes and restarts on one group, or on two that share a pool, match a model
// of each group.
func TestModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		testenv.Progress(t, "starting a history")
		s := &modelDisk{t: rt, fs: vfstest.NewMem(rapid.Uint64().Draw(rt, "seed"))}
		defer s.closeAll()

		if rapid.Bool().Draw(rt, "neighbours") {
			s.pool = crowdedPool()
			s.addModel()
		}

		s.addModel()
		actions := map[string]func(*rapid.T){"": func(*rapid.T) {
			for _, m := range s.models {
				if !m.read().equal(m.now()) {
					rt.Fatal("content differs from the model")
				}
			}
		}}

		for name, fn := range map[string]func(*model){"write": (*model).one, "batch": (*model).batch, "together": (*model).together,
			"flush": (*model).flush, "seal": (*model).seal, "ship": (*model).ship, "reopen": (*model).reopen, "crash": (*model).crash,
			"local": (*model).local, "grow": (*model).grow, "create": (*model).create, "discard": (*model).discard,
			"overflow": (*model).overflow, "space": (*model).changeSpace, "overtake": (*model).overtake,
			"key": (*model).setKey, "rehash": (*model).rehash, "leaves": (*model).checkLeaves} {
			actions[name] = func(st *rapid.T) {
				s.t = st
				fn(s.models[rapid.IntRange(0, len(s.models)-1).Draw(st, "group")])
			}
		}

		rt.Repeat(actions)
		s.t = rt

		for _, m := range s.models {
			for m.overflow(); m.group.Pending().Overflow; {
				m.shipOne(false)
			}
		}
	})
}

// local toggles replication. While it is off, sealed epochs are destaged without a commit.
func (m *model) local() {
	m.group.SetReplication(!m.group.ledger.replicating.Load())
}

// overflow destages all writes without a commit.
func (m *model) overflow() {
	defer m.group.SetReplication(m.group.ledger.replicating.Load())
	m.group.SetReplication(false)
	m.seal()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.WaitLimit)
	defer cancel()

	err := testenv.Poll(ctx, func() error {
		if m.group.Pending().Epochs > 0 {
			return fmt.Errorf("not destaged: %v", m.group.Err())
		}
		return nil
	})
	if err != nil {
		m.t.Fatalf("%v", err)
	}
}

func (m *model) volume() *Volume {
	all := m.group.Volumes()
	return all[len(all)-rapid.IntRange(1, len(all)).Draw(m.t, "volume from the end")]
}

// discard trims all of a volume.
func (m *model) discard() {
	v := m.volume()
	m.acknowledged(write{volume: v.Name(), n: v.Size()})
}

func (m *model) grow() {
	v := m.volume()
	m.check(v.Resize(v.Size() + 512*rapid.Int64Range(1, 20).Draw(m.t, "sectors")))
	m.sized(v)
}

func (m *model) create() {
	if n := len(m.now()); n < 5 {
		v, err := m.group.CreateVolume(VolumeSpec{Name: fmt.Sprint("v", n), Size: modelVolume, BlockSize: 512})
		m.check(err)
		m.sized(v)
	}
}

// sized ends a stage in which v was created or grown. That makes it and all earlier stages durable.
func (m *model) sized(v *Volume) {
	after := m.now().clone()
	after[v.Name()] = make([]byte, v.Size())
	copy(after[v.Name()], m.now()[v.Name()])
	m.add(after, nil)
	m.flushed = len(m.stages) - 1
}
