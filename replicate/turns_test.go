package replicate

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/blocksample"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/testenv"
)

// site is a gateway whose groups share a Pool, and a node that ingests a point only when it is asked
// to.
type site struct {
	t       *testing.T
	pool    *Pool
	times   turnTimes
	content *rand.ChaCha8
	sent    atomic.Int64 // bytes of packs, without the deduplicated blocks

	mu       sync.Mutex
	ingested map[leaf.Leaf]bool
	complete []string // the groups in the order in which their first copies were committed
}

// newSite returns a site in which no copy counts as slow or stuck.
func newSite(t *testing.T) *site {
	return &site{
		t:        t,
		pool:     NewPool(PoolOptions{}),
		times:    turnTimes{poll: time.Millisecond, window: time.Hour, stuck: time.Hour, rest: time.Hour, ingest: time.Hour},
		content:  rand.NewChaCha8([32]byte{byte(testenv.Seed(t))}),
		ingested: map[leaf.Leaf]bool{},
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) noise(n int) []byte {
	p := make([]byte, n)
	_, _ = s.content.Read(p) // never fails
	return p
}

func (s *site) completed() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.complete)
}

// awaitOrder waits until as many first copies are complete as it has names, and checks their order.
func (s *site) awaitOrder(names ...string) {
	s.t.Helper()
	testenv.Until(s.t, "the first copies are complete", func() bool { return len(s.completed()) >= len(names) })
	if got := s.completed(); !slices.Equal(got, names) {
		s.t.Fatalf("the first copies ended in the order %v, want %v", got, names)
	}
}

// siteGroup is a group of a site with one volume, and its Provider.
type siteGroup struct {
	*store
	site *site
	name string
	rig  *rig
	disk *intercept.Volume

	sample    blocksample.Sample
	roundLeft atomic.Int64
	throttled atomic.Bool
	blocked   atomic.Bool // uploads wait
	uploading atomic.Bool // an upload has begun
}

func (s *site) group(name string) *siteGroup {
	r := newRig(s.t)
	return &siteGroup{store: r.store, site: s, name: name, rig: r}
}

func (g *siteGroup) adopt(content []byte) *siteGroup {
	path := filepath.Join(g.site.t.TempDir(), "disk")
	g.site.must(os.WriteFile(path, content, 0o600))
	return g.create(intercept.VolumeSpec{Adopt: path})
}

func (g *siteGroup) importImage(content []byte) *siteGroup {
	image, err := g.rig.group.NewImport(int64(len(content)))
	g.site.must(err)
	defer image.Close()
	g.site.must(image.WriteAt(content, 0))
	return g.create(intercept.VolumeSpec{Import: image})
}

func (g *siteGroup) create(spec intercept.VolumeSpec) *siteGroup {
	var err error
	spec.Name = "disk"
	g.disk, err = g.rig.group.CreateVolume(spec)
	g.site.must(err)
	return g
}

// protect begins the first round of a machine with size bytes of data.
func (g *siteGroup) protect(size int, local intercept.LocalCopy) *siteGroup {
	path := g.rig.group
	path.SetRounds(intercept.Rounds{PartialUpTo: intercept.FirstRound, Began: time.Now()}, time.Time{})
	g.site.must(path.SetLocalCopy(local))
	g.create(intercept.VolumeSpec{Size: int64(size)})
	g.roundLeft.Store(int64(size))
	path.BeginRound()
	return g
}

// read adds a part of the machine to the open round, as an epoch of its own.
func (g *siteGroup) read(p []byte, off int64) *siteGroup {
	for part := range slices.Chunk(p, 512<<10) {
		g.site.must(g.disk.WriteAt(part, off, false))
		g.sample.Add(part)
		off += int64(len(part))
	}
	_, err := g.rig.group.Seal(g.site.t.Context(), "")
	g.site.must(err)
	return g
}

func (g *siteGroup) sealRound() *siteGroup {
	_, err := g.rig.group.SealRound(time.Now(), func(intercept.Rounds) error { return nil })
	g.site.must(err)
	return g
}

func (g *siteGroup) machine(content []byte, local intercept.LocalCopy) *siteGroup {
	return g.protect(len(content), local).read(content, 0).sealRound()
}

func (g *siteGroup) start() *siteGroup {
	r := g.rig
	r.ship = NewShipper(Options{
		Group:            r.group,
		GroupName:        g.name,
		Provider:         g,
		Content:          g.store,
		Gateway:          r.gateway,
		Logger:           slog.New(slog.DiscardHandler),
		CheckEvery:       10 * time.Millisecond,
		Pool:             g.site.pool,
		Throttled:        g.throttled.Load,
		FirstRoundLeft:   g.roundLeft.Load,
		FirstRoundSample: func() *blocksample.Sample { return &g.sample },
	})
	r.ship.turn.times = g.site.times

	ctx, cancel := context.WithCancel(context.Background())
	r.stop, r.done = cancel, make(chan error, 1)
	go func() { r.done <- r.ship.Run(ctx) }()
	return g
}

// startBlocked starts a group whose uploads wait until blocked is cleared, and returns when the first
// one does.
func (g *siteGroup) startBlocked() *siteGroup {
	g.blocked.Store(true)
	g.start()
	testenv.Until(g.site.t, g.name+" uploads", g.uploading.Load)
	return g
}

// startWaiting starts a group, and returns when it waits for its turn.
func (g *siteGroup) startWaiting() *siteGroup {
	g.start()
	testenv.Until(g.site.t, g.name+" waits for its turn", func() bool {
		_, waits := g.rig.ship.Turn()
		return waits
	})
	return g
}

func (g *siteGroup) PutPack(ctx context.Context, id ident.GroupID, term uint64, p pack.Pack) error {
	g.uploading.Store(true)
	for g.blocked.Load() {
		if err := backoff.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}

	g.site.sent.Add(int64(p.Size))
	return g.store.PutPack(ctx, id, term, p)
}

func (g *siteGroup) PutBorrowed(ctx context.Context, id ident.GroupID, term uint64, _ DedupChallenge, p pack.Pack) error {
	for _, lent := range p.Lent {
		g.site.sent.Add(-int64(lent.Blocks) * pack.DedupBlockBytes)
	}
	return g.PutPack(ctx, id, term, p)
}

func (g *siteGroup) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	number, err := g.store.Commit(ctx, term, c, inline)
	whole := len(c.Volumes) > 0 && !slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return v.Partial })

	g.site.mu.Lock()
	defer g.site.mu.Unlock()
	if err == nil && whole && !slices.Contains(g.site.complete, g.name) {
		g.site.complete = append(g.site.complete, g.name)
	}
	return number, err
}

func (g *siteGroup) AwaitIngested(context.Context, ident.Point) error {
	g.store.mu.Lock()
	leaves := g.disk.Scheme().Append(nil, 0, g.store.content[g.disk.ID()])
	g.store.mu.Unlock()

	g.site.mu.Lock()
	defer g.site.mu.Unlock()
	for _, l := range leaves {
		g.site.ingested[l] = true
	}
	return nil
}

func (g *siteGroup) Find(_ context.Context, _ ident.GroupID, _ uint64, leaves []leaf.Leaf, at []pack.Location) (DedupChallenge, error) {
	g.site.mu.Lock()
	defer g.site.mu.Unlock()
	for i, l := range leaves {
		if g.site.ingested[l] {
			at[i] = pack.Location{Volume: 1, Number: 1, Block: uint64(i)}
		}
	}
	return DedupChallenge{Challenge: make([]byte, blockref.ChallengeBytes)}, nil
}

// Clones of one template are started together, in every way in which a disk can be brought in.
func TestFirstCopiesSendSharedContentOnce(t *testing.T) {
	const templateBytes, ownBytes = 2 << 20, 128 << 10
	s := newSite(t)
	template := s.noise(templateBytes)
	clone := func() []byte { return slices.Concat(template, s.noise(ownBytes)) }
	groups := []*siteGroup{
		s.group("adopted").adopt(clone()),
		s.group("imported").importImage(clone()),
		s.group("with a copy").machine(clone(), intercept.FullCopy),
		s.group("without a copy").machine(clone(), intercept.HashesOnly),
	}

	for _, i := range rand.New(s.content).Perm(len(groups)) {
		groups[i].start()
	}
	testenv.Until(t, "all first copies are complete", func() bool { return len(s.completed()) == len(groups) })

	unique := int64(templateBytes + len(groups)*ownBytes)
	if sent := s.sent.Load(); sent > unique+unique/10 {
		t.Errorf("%d bytes were sent for %d bytes of unique content", sent, unique)
	}
	for _, g := range groups[:3] {
		g.rig.same(g.disk)
	}
}

func TestSmallestFirstCopyGoesFirst(t *testing.T) {
	s := newSite(t)
	large := s.group("large").protect(8<<20, intercept.FullCopy).read(s.noise(1<<20), 0).startBlocked()
	s.group("medium").adopt(s.noise(3 << 20)).startWaiting()
	s.group("small").machine(s.noise(2<<20), intercept.FullCopy).startWaiting()

	// The holder is overtaken after the epoch that it has begun.
	large.read(s.noise(1<<20), 1<<20).sealRound()
	large.blocked.Store(false)
	s.awaitOrder("small", "medium", "large")
}

// The packs of the interrupted epoch are at the provider, where the smaller copy would not find them.
func TestInterruptedFirstCopyGoesFirst(t *testing.T) {
	s := newSite(t)
	large := s.group("large").machine(s.noise(4<<20), intercept.FullCopy)
	path := large.rig.group
	e, err := path.Next(t.Context())
	s.must(err)
	s.must(path.SaveProgress(e, [][]byte{[]byte("{}")}, 0))
	path.MarkUnresolved(e)

	s.group("small").adopt(s.noise(2 << 20)).startBlocked()
	large.start()
	s.awaitOrder("large")
}

func TestSmallFirstCopyDoesNotWaitForALongEpoch(t *testing.T) {
	s := newSite(t)
	s.group("large").adopt(s.noise(2 << 20)).startBlocked()
	s.group("tiny").adopt(s.noise(64 << 10)).start()
	s.awaitOrder("tiny")
}

func TestOnlyFirstCopiesWaitForATurn(t *testing.T) {
	s := newSite(t)
	protected := s.group("protected").machine(s.noise(2<<20), intercept.FullCopy).start()
	s.awaitOrder("protected")
	holder := s.group("holder").adopt(s.noise(1 << 20)).startBlocked()

	// A later round of a machine is committed.
	protected.rig.group.BeginRound()
	protected.read(s.noise(2<<20), 0).sealRound().rig.commit()

	// So are a host's writes, a flush in mode sync and a snapshot in a group that waits.
	waiting := s.group("waiting").adopt(s.noise(2 << 20))
	other := waiting.rig.volume("other", 1<<20)
	waiting.startWaiting().rig.group.SetSync(intercept.SyncMode{On: true})
	for _, v := range []*intercept.Volume{waiting.disk, other} {
		s.must(v.WriteAt(s.noise(64<<10), 0, false))
		s.must(v.Flush())
	}
	_, err := waiting.rig.group.Seal(t.Context(), "snapshot")
	s.must(err)
	waiting.rig.commit()
	waiting.rig.same(other)
	if progress, _ := waiting.disk.FirstSync(); progress.Left != progress.Total || progress.Left == 0 {
		t.Errorf("the first sync has not waited: %+v", progress)
	}

	// An operation that needs a commit of a machine has its first round sent at once.
	urgent := s.group("urgent").machine(s.noise(2<<20), intercept.FullCopy).startWaiting()
	defer urgent.rig.ship.SkipTurn()()
	s.awaitOrder("protected", "urgent")

	holder.blocked.Store(false)
	s.awaitOrder("protected", "urgent", "holder", "waiting")
	waiting.rig.same(waiting.disk)
}

// The holder is the smaller copy in each case, and would otherwise keep its turn.
func TestFirstCopyGivesUpItsTurn(t *testing.T) {
	const size = 2 << 20
	for name, hold := range map[string]func(*site) (resume func()){
		"stuck": func(s *site) func() {
			s.times.stuck = 10 * time.Millisecond
			g := s.group("holder").adopt(s.noise(size)).startBlocked()
			return func() { g.blocked.Store(false) }
		},
		"stuck machine": func(s *site) func() {
			s.times.stuck = 10 * time.Millisecond
			g := s.group("holder").machine(s.noise(size), intercept.FullCopy).startBlocked()
			return func() { g.blocked.Store(false) }
		},
		"throttled": func(s *site) func() {
			s.times.window = 10 * time.Millisecond
			g := s.group("holder").adopt(s.noise(size)).startBlocked()
			g.throttled.Store(true)
			return func() { g.blocked.Store(false) }
		},
		"slow to read, or paused": func(s *site) func() {
			s.times.window = 10 * time.Millisecond
			g := s.group("holder").protect(size, intercept.HashesOnly).read(s.noise(size/2), 0).start()
			g.rig.commit()
			return func() { g.read(s.noise(size/2), size/2).sealRound() }
		},
		"stopped": func(s *site) func() {
			g := s.group("holder").adopt(s.noise(size)).startBlocked()
			s.must(g.rig.halt())
			g.blocked.Store(false)
			return func() { g.start() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			resume := hold(s)
			s.group("next").adopt(s.noise(size + size/2)).start()
			s.awaitOrder("next")
			resume()
			s.awaitOrder("next", "holder")
		})
	}
}

// watchedTurn returns the watch of a turn that begins at the zero time, and a copy that waits for it.
func watchedTurn() (*turnWatch, *turnTaker) {
	q := new(turnQueue)
	q.holder = &turnTaker{queue: q, times: defaultTurnTimes}
	q.waiting = []*turnTaker{{queue: q, left: 1 << 40}}
	return newTurnWatch(q.holder, turnSample{}), q.waiting[0]
}

func TestTurnOutlastsAnOutageOfAllGroups(t *testing.T) {
	watch, waiter := watchedTurn()
	seen := turnSample{recorded: true, left: 1 << 30, inFlight: 1 << 30}
	endsAfter := func(d time.Duration) bool {
		seen.at = seen.at.Add(d)
		ends, _ := watch.judgeLocked(seen)
		return ends
	}

	if endsAfter(time.Hour) || endsAfter(2*time.Hour) {
		t.Fatal("the turn has ended, although no other copy could send")
	}
	waiter.reached = seen.at
	if endsAfter(time.Second) || endsAfter(reconnectDelayMax) {
		t.Fatal("the turn has ended before the holder could reconnect")
	}
	if !endsAfter(defaultTurnTimes.stuck) {
		t.Fatal("a holder that alone is stuck keeps its turn")
	}
}

// On busy processors, the first pack of a large epoch can take longer than a copy may be stuck. If the
// turn passed on, all machines would begin their epochs, and each would send what they share.
func TestMachineKeepsItsTurnWhileItIsPackaged(t *testing.T) {
	for _, round := range []bool{true, false} {
		watch, waiter := watchedTurn()
		seen := turnSample{at: watch.moved.Add(time.Hour), recorded: true, left: 1 << 30, inFlight: 1 << 30, round: round, packaging: true}
		waiter.reached = seen.at

		// The disk of a first sync is read while it is packaged, and may hang.
		if ends, _ := watch.judgeLocked(seen); ends == round {
			t.Errorf("in a round: %t; the turn has ended: %t", round, ends)
		}
	}
}

// The link would be idle while the node ingests a large machine, so only shared content is worth a wait.
func TestWaitForTheIngestFollowsTheSharedContent(t *testing.T) {
	const size = 2 << 20
	for name, c := range map[string]struct {
		common  int
		adopted bool
		want    int64
	}{
		"a clone":         {common: size, want: size},
		"the same system": {common: size / 4, want: size / 4},
		"another machine": {},
		"unknown content": {adopted: true, want: size},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			content := s.noise(size)
			holder := s.group("holder").machine(content, intercept.FullCopy).startBlocked()

			next, own := s.group("next"), slices.Concat(content[:c.common], s.noise(2*size-c.common))
			if c.adopted {
				next.adopt(own).startWaiting()
			} else {
				next.machine(own, intercept.FullCopy).startWaiting()
			}

			if got := holder.rig.ship.turn.sharedWithNext(size); got != c.want {
				t.Errorf("%d bytes count as shared, want %d", got, c.want)
			}
		})
	}
}

// The next turn begins while the last epoch of a long copy is crossing, and waits only for the ingest
// of earlier ones.
func TestNextTurnBeginsBeforeALongCopyEnds(t *testing.T) {
	const epochs, epochBytes = 32, 32 << 20
	watch, _ := watchedTurn()
	seen := turnSample{recorded: true, inFlight: epochBytes}
	for i := range int64(epochs) {
		seen.committed = commitMark{ident.Point{End: ident.Seq(i)}, i * epochBytes}
		seen.left = (epochs - i) * epochBytes
		if ends, _ := watch.judgeLocked(seen); ends {
			t.Fatalf("the turn has ended with %d bytes left", seen.left)
		}
	}

	seen.left, seen.crossed = turnTailBytes, epochBytes-turnTailBytes
	if ends, ingested := watch.judgeLocked(seen); !ends || ingested.point.End != epochs-3 {
		t.Errorf("the turn ends: %t, after the ingest of %+v", ends, ingested)
	}
}
