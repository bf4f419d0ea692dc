package intercept

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// roundModel drives a group with rounds over two volumes, and checks every epoch that it hands out.
type roundModel struct {
	t      *testing.T
	g      *Group
	fs     *vfstest.Mem
	rng    *rand.Rand
	rounds Rounds // as stored
	far    follower

	sealed   map[ident.Seq][]byte // the content of both volumes at the end of each sealed round
	newest   ident.Seq
	moment   time.Time
	partials int
	inFlight *Epoch
}

const (
	roundVolumeBytes = 96 << 10
	writesBeyondLog  = 150 // of roundModel.write; about twice the log's budget
)

func newRoundModel(t *testing.T, stream uint64) *roundModel {
	m := &roundModel{
		t:      t,
		rng:    rand.New(rand.NewPCG(testenv.Seed(t), stream)),
		sealed: map[ident.Seq][]byte{},
		far:    follower{t: t, content: map[string][]byte{}},
		moment: time.Unix(1_000_000, 0),
	}

	m.g, m.fs = memGroup(t)
	m.rounds = Rounds{PartialUpTo: FirstRound, Began: m.moment}
	m.g.SetRounds(m.rounds, time.Time{})
	m.g.BeginRound()
	mustCreateVolume(t, m.g, "a", roundVolumeBytes)
	mustCreateVolume(t, m.g, "b", roundVolumeBytes)

	t.Cleanup(func() {
		m.requeue()
		closeGroup(t, m.g)
	})
	return m
}

// write makes n writes in the open round, and ends epochs between them as the timer does.
func (m *roundModel) write(n int) {
	m.g.BeginRound()
	for i := range n {
		length := 3000 + m.rng.Int64N(3000)
		mustWrite(m.t, m.g.Volumes()[i%2], m.rng.Int64N(roundVolumeBytes-length), fill(byte(1+m.rng.IntN(255)), int(length)))
		if m.rng.IntN(4) == 0 {
			seal(m.t, m.g, "")
		}
	}
}

func (m *roundModel) content() []byte {
	return append(contentOf(m.t, volume(m.t, m.g, "a")), contentOf(m.t, volume(m.t, m.g, "b"))...)
}

func (m *roundModel) sealRound() {
	m.moment = m.moment.Add(time.Minute)
	end, err := m.g.SealRound(m.moment, func(r Rounds) error {
		m.rounds = r
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.sealed[end], m.newest = m.content(), end
}

// take takes the next epoch if there is one.
func (m *roundModel) take() {
	if m.inFlight != nil {
		return
	}
	ended, cancel := context.WithCancel(m.t.Context())
	cancel()
	e, err := m.g.Next(ended)
	if err != nil && !errors.Is(err, context.Canceled) {
		m.t.Fatal(err)
	}
	m.inFlight = e
}

// commit commits the epoch in flight, which must be part of the first copy or show a sealed round.
func (m *roundModel) commit() {
	e := m.inFlight
	if e == nil {
		return
	}

	m.far.take(e)

	first, second := e.Volumes()[0].Partial, e.Volumes()[len(e.Volumes())-1].Partial
	switch want := m.sealed[e.End()]; {
	case e.Name() != "":
		m.t.Fatalf("the epoch that ends at %d is named %q", e.End(), e.Name())
	case want != nil && (first || second):
		m.t.Fatalf("the round that ends at %d is marked as partial", e.End())
	case want != nil:
		same(m.t, "a sealed round", bytes.Join([][]byte{m.far.content["a"], m.far.content["b"]}, nil), want)
	case !first || !second || e.End() > m.rounds.PartialUpTo:
		m.t.Fatalf("an epoch ends inside a round, at %d; the first copy ends at %d", e.End(), m.rounds.PartialUpTo)
	case !e.SealedAt().Before(m.rounds.Began.Add(time.Second)):
		m.t.Fatalf("a step of the first copy has the time %v, which may be after the first round's", e.SealedAt())
	default:
		m.partials++
	}

	commit(m.t, m.g, e)
	m.inFlight = nil
}

func (m *roundModel) requeue() {
	if m.inFlight != nil {
		m.g.Requeue(m.inFlight)
		m.inFlight = nil
	}
}

// crash continues with what a power loss leaves.
func (m *roundModel) crash() {
	m.requeue()
	left := m.fs.IfPowerLost()
	closeGroup(m.t, m.g)
	var err error
	if m.g, err = Open(scenarioDir, patientOptions(left)); err != nil {
		m.t.Fatal(err)
	}
	m.fs = left
	m.g.SetRounds(m.rounds, m.moment)
}

// catchUp commits epochs until the newest sealed round is committed.
func (m *roundModel) catchUp() {
	for m.commit(); m.g.Ledger().Committed.End < m.newest; m.commit() {
		m.inFlight = next(m.t, m.g)
	}
}

// Whatever is merged, overflows or is lost in a crash, every epoch shows a sealed round, and the
// newest round is committed although a later one stays open.
//
//weir:race-soak-only
func TestRoundsAreCommittedWhole(t *testing.T) {
	runs := 30
	if testing.Short() {
		runs = 6
	}

	for run := range runs {
		testenv.Progress(t, "run %d", run)

		m := newRoundModel(t, uint64(run))
		large := 0 // rounds beyond the log since the last catch-up; each may need a shadow
		for range 60 {
			switch n := m.rng.IntN(20); {
			case n < 6:
				m.write(1 + m.rng.IntN(12))
			case n < 11:
				m.write(2)
				m.sealRound()
			case n < 13:
				m.take()
			case n < 15:
				m.commit()
			case n < 16:
				m.requeue()
			case n < 17:
				m.crash()
			case n < 19 && large < 2:
				large++
				m.write(writesBeyondLog)
			default:
				m.catchUp()
				large = 0
			}
		}

		m.write(3)
		m.catchUp()
	}
}

func TestFirstCopyIsSentWhileItArrives(t *testing.T) {
	m := newRoundModel(t, 0)
	m.write(10)
	seal(t, m.g, "")
	m.take()
	if m.commit(); m.partials != 1 {
		t.Fatalf("%d steps of the first copy were committed before its seal", m.partials)
	}
	m.write(writesBeyondLog)
	m.sealRound()
	m.write(5)
	m.catchUp()
}

// Rounds that wait are merged, and the newest stays in the log. A long outage thus needs few
// layers, and only the shadow of the last commit.
func TestWaitingRoundsAreMerged(t *testing.T) {
	m := newRoundModel(t, 0)
	m.sealRound()
	m.catchUp()

	for range 200 {
		m.write(3)
		m.sealRound()
	}

	layers, shadows := len(m.g.stacks.current.Load().layers), len(*m.g.shadows.chain.Load())
	if !m.g.Pending().Overflow || layers > waitingMax+4 || shadows > 1 {
		for _, s := range *m.g.shadows.chain.Load() {
			t.Logf("shadow %q at %d", s.name, s.end)
		}
		t.Fatalf("%d layers and %d shadows, with %+v", layers, shadows, m.g.Pending())
	}

	m.write(writesBeyondLog) // a round that is larger than the log, and is never sealed
	m.crash()
	m.catchUp()

	if m.take(); m.inFlight != nil {
		t.Errorf("an epoch ends at %d, after the last sealed round", m.inFlight.End())
	}
}

// Each round that is larger than the log needs a shadow. When they run out, the newest that has one
// and the next round are committed.
func TestRoundsBeyondTheShadows(t *testing.T) {
	m := newRoundModel(t, 0)
	m.sealRound()
	m.catchUp()

	var ends []ident.Seq
	for range checkpoint.ShadowsMax + 1 {
		m.write(writesBeyondLog)
		m.sealRound()
		ends = append(ends, m.newest)
	}

	m.write(writesBeyondLog)
	m.inFlight = next(t, m.g)
	m.commit()

	if end, want := m.g.Ledger().Committed.End, ends[checkpoint.ShadowsMax-shadowsReserved-2]; end != want {
		t.Errorf("the first commit ends at %d, want the newest round with a shadow, %d, of %d", end, want, ends)
	}

	m.sealRound()
	m.catchUp()
}

func TestNamesOnlyBetweenRounds(t *testing.T) {
	m := newRoundModel(t, 0)
	m.sealRound()
	m.write(1)

	for range 2 {
		if _, err := m.g.Seal(t.Context(), "early"); !errors.Is(err, ErrRoundOpen) {
			t.Errorf("naming a point inside a round: %v", err)
		}
		if _, _, err := SealTogether([]*Group{m.g}, "early"); !errors.Is(err, ErrRoundOpen) {
			t.Errorf("naming a moment inside a round: %v", err)
		}
		if end := seal(t, m.g, ""); end != m.newest {
			t.Errorf("Seal returned %d inside a round, want %d", end, m.newest)
		}
		if err := m.g.Flush(); err != nil {
			t.Fatal(err)
		}

		m.crash()
	}

	m.sealRound()
	m.crash()
	end := seal(t, m.g, "nightly")

	if names := m.g.PendingNames(); len(names) != 1 || names[0] != "nightly" {
		t.Errorf("pending names: %q", names)
	}

	m.catchUp()
	m.inFlight = next(t, m.g)
	if e := m.inFlight; e.End() != end || e.Name() != "nightly" || e.SealedAt().Sub(m.moment) > time.Second {
		t.Errorf("the snapshot ends at %d as %q, and shows %v; want %d and %v", e.End(), e.Name(), e.SealedAt(), end, m.moment)
	}
}
