package replicate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// store is an in-memory Provider that decodes the packs it receives and keeps the content of every
// point.
type store struct {
	mu      sync.Mutex
	term    uint64
	owner   ident.UUID
	cluster ident.ClusterID
	packs   map[pack.ID][]byte
	commits []*chain.Commit
	kept    []ident.Point
	content map[ident.VolumeID][]byte
	key     leaf.Key
	refusal string // of a conversion

	hashBytes atomic.Int64 // which counts here

	// fault, if set, is called before and after the effect of each call and may fail it.
	fault func(call string, after bool) error
}

func newStore() *store {
	return &store{
		cluster: ident.ClusterID{UUID: ident.NewUUID()},
		packs:   map[pack.ID][]byte{},
		content: map[ident.VolumeID][]byte{},
	}
}

// around runs f between the two points at which a call may fail, which lose either its effect or
// only its response.
func (s *store) around(call string, f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.fault != nil {
		if err := s.fault(call, false); err != nil {
			return err
		}
	}

	if err := f(); err != nil {
		return err
	}
	if s.fault != nil {
		return s.fault(call, true)
	}
	return nil
}

func (s *store) headLocked() ident.Point {
	if len(s.commits) == 0 {
		return ident.Point{}
	}
	return s.commits[len(s.commits)-1].Point()
}

func (s *store) OpenSession(_ context.Context, q SessionRequest) (r Session, err error) {
	err = s.around("open", func() error {
		if !q.Holder.IsZero() && s.owner != q.Holder && s.owner != q.Gateway {
			return rpc.ErrOwned
		}

		s.term, s.owner = s.term+1, q.Gateway
		r = Session{Cluster: s.cluster, Term: s.term, Head: s.headLocked(), States: map[ident.VolumeID]leaf.State{}}
		if n := len(s.commits); n > 0 {
			r.Volumes = s.commits[n-1].Volumes
			for _, v := range r.Volumes {
				r.States[v.Volume] = v.State
			}
		}
		r.LeafKey = cmp.Or((&chain.Commit{Volumes: r.Volumes}).Key(), s.key)

		return nil
	})
	return r, err
}

func (s *store) CheckSession(_ context.Context, _ ident.GroupID, term uint64, _ ident.Point) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkLocked(term)
}

// checkLocked refuses any term but the current one, as a provider does.
func (s *store) checkLocked(term uint64) error {
	switch {
	case term < s.term:
		return rpc.ErrStaleTerm
	case term > s.term:
		return rpc.ErrUnknown
	}
	return nil
}

func (s *store) StoredPacks(_ context.Context, _ ident.GroupID, term uint64, packs ...pack.Ref) (n int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkLocked(term); err != nil {
		return 0, err
	}
	for n < len(packs) && s.packs[packs[n].ID] != nil {
		n++
	}
	return n, nil
}

func (s *store) PutPack(_ context.Context, _ ident.GroupID, term uint64, p pack.Pack) error {
	return s.around("put", func() error {
		if err := s.checkLocked(term); err != nil {
			return err
		}
		s.packs[p.ID] = bytes.Clone(p.Bytes)
		return nil
	})
}

func (s *store) Commit(_ context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (number uint64, err error) {
	err = s.around("commit", func() error {
		if err := s.checkLocked(term); err != nil {
			return err
		}

		if c.Point() == s.headLocked() {
			number = uint64(len(s.commits))
			return nil
		}

		if c.Previous != s.headLocked() {
			return fmt.Errorf("%w: builds on %s, head is %s", rpc.ErrNotHead, c.Previous, s.headLocked())
		}

		for _, p := range inline {
			s.packs[p.ID] = bytes.Clone(p.Bytes)
		}

		if err := s.applyLocked(c); err != nil {
			return err
		}

		s.commits = append(s.commits, c)
		number = uint64(len(s.commits))
		return nil
	})
	return number, err
}

// applyLocked decodes c onto the content and checks its state hashes.
func (s *store) applyLocked(c *chain.Commit) error {
	var packs [][]byte
	for _, r := range c.Packs {
		b, ok := s.packs[r.ID]
		if !ok {
			return rpc.ErrMissing
		}
		packs = append(packs, b)
	}

	next := map[ident.VolumeID][]byte{}
	for _, v := range c.Volumes {
		next[v.Volume] = make([]byte, v.Size)
		copy(next[v.Volume], s.content[v.Volume])
	}

	schemes := c.Schemes()
	if n := len(s.commits); n > 0 {
		for _, v := range s.commits[n-1].Volumes {
			if now, ok := schemes[v.Volume]; ok && !now.Follows(v.Scheme) {
				return fmt.Errorf("volume %s: leaves with %s after %s", v.Name, now, v.Scheme)
			}
		}
	}

	err := codec.Decode(context.Background(), codec.Packs(packs...), codec.Target{
		Volumes: c.VolumeIDs(),
		Scheme:  func(id ident.VolumeID) leaf.Scheme { return schemes[id] },
		Old:     func(id ident.VolumeID) codec.View { return flat(s.content[id]) },
		Emit: func(ch codec.Chunk) error {
			if ch.Unchanged {
				return nil
			}
			b := next[ch.Volume][ch.Off : ch.Off+ch.Len]
			if ch.Zero {
				clear(b)
			} else {
				copy(b, ch.Data)
			}
			return nil
		},
	})
	if err != nil {
		return err
	}

	for _, v := range c.Volumes {
		if got := stateIn(v.Scheme, v.Volume, next[v.Volume]); got != v.State {
			return fmt.Errorf("volume %s: state is %s, commit says %s", v.Name, got, v.State)
		}
	}

	s.content = next
	return nil
}

func stateOf(v ident.VolumeID, content []byte) leaf.State { return stateIn(leaf.Scheme{}, v, content) }

func stateIn(scheme leaf.Scheme, v ident.VolumeID, content []byte) (st leaf.State) {
	for i, l := range scheme.Append(nil, 0, content) {
		st = st.Replace(v, uint64(i), 0, l)
	}
	return st
}

// flat is a View of a slice.
type flat []byte

func (f flat) ReadAt(p []byte, off int64) error {
	clear(p)
	if off < int64(len(f)) {
		copy(p, f[off:])
	}
	return nil
}

// rig is a group in a directory, a store, and a shipper between them.
type rig struct {
	t        *testing.T
	dir      string
	group    *intercept.Group
	store    *store
	slow     Provider // instead of store, when set
	ship     *Shipper
	stop     context.CancelFunc
	done     chan error
	gateway  ident.UUID
	act      Act
	acted    int
	burstMin int64  // 0 for the default
	term     uint64 // of the last session

	converts   bool // the shipper asks the store for a key
	saveAtOnce bool // the index is saved without a delay
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir() + "/group", store: newStore(), gateway: ident.NewUUID()}
	g, err := intercept.Create(r.dir, intercept.Options{LogBudget: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	r.group = g
	t.Cleanup(func() { r.halt(); _ = r.group.Close() })
	return r
}

func (r *rig) volume(name string, size int64) *intercept.Volume {
	r.t.Helper()
	v, err := r.group.CreateVolume(intercept.VolumeSpec{Name: name, Size: size, BlockSize: 512})
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

func (r *rig) start() {
	ctx, cancel := context.WithCancel(context.Background())
	r.stop, r.done = cancel, make(chan error, 1)
	provider, content := Provider(r.store), Content(r.store)
	if r.slow != nil {
		provider = r.slow
	}
	if signing, ok := r.slow.(*signingStore); ok {
		content = signing
	}

	r.ship = NewShipper(Options{
		Group:       r.group,
		GroupName:   "g",
		Provider:    provider,
		Gateway:     r.gateway,
		GatewayName: "gw",
		Logger:      slog.New(slog.DiscardHandler),
		CheckEvery:  10 * time.Millisecond,
		Term:        r.term,
		OnTerm:      func(term uint64) error { r.term = term; return nil },
		Act:         r.act,
		Content:     content,
		OnAct:       func() error { r.acted++; return nil },
	})

	r.ship.pacer.least = cmp.Or(r.burstMin, burstMin)
	r.ship.converter.pieceBytes, r.ship.converter.interval = readBytesMax, 0
	if r.converts {
		r.ship.converter.admitter = admitter{r.store}
		r.ship.converter.retry.First = time.Millisecond
	}
	if r.saveAtOnce {
		r.ship.indexer.saveDelay = 0
	}

	go func() { r.done <- r.ship.Run(ctx) }()
}

// halt stops the shipper and returns Run's error.
func (r *rig) halt() error {
	if r.stop == nil {
		return nil
	}
	r.stop()
	r.stop = nil
	return <-r.done
}

// reopen closes the group and opens it again, as after a restart.
func (r *rig) reopen() {
	r.t.Helper()
	_ = r.halt()
	if err := r.group.Close(); err != nil && !errors.Is(err, target.ErrFenced) {
		r.t.Fatal(err)
	}
	g, err := intercept.Open(r.dir, intercept.Options{LogBudget: 64 << 20})
	if err != nil {
		r.t.Fatal(err)
	}
	r.group = g
}

// commit seals and waits until everything written so far is committed.
func (r *rig) commit() {
	r.t.Helper()
	end, err := r.group.Seal(r.t.Context(), "")
	if err != nil {
		r.t.Fatal(err)
	}
	testenv.Eventually(r.t, "the writes are committed", func() error {
		if status := r.ship.Status(); status.Head.End < end {
			return fmt.Errorf("%d is not committed: shipper is %+v", end, status)
		}
		return nil
	})
}

// same checks the store's content of a volume against the volume.
func (r *rig) same(v *intercept.Volume) {
	r.t.Helper()
	want := make([]byte, v.Size())
	if err := v.ReadAt(want, 0); err != nil {
		r.t.Fatal(err)
	}
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if !bytes.Equal(want, r.store.content[v.ID()]) {
		r.t.Fatalf("volume %s differs at the provider", v.Name())
	}
}

func scribble(t *testing.T, rnd *rand.Rand, v target.Device, writes int) {
	t.Helper()
	for range writes {
		p := make([]byte, 512*(1+rnd.IntN(64)))
		for i := range p {
			p[i] = byte(rnd.IntN(3))
		}

		off := rnd.Int64N((v.Size()-int64(len(p)))/512) * 512
		var err error
		switch rnd.IntN(6) {
		case 0:
			err = v.Trim(off, int64(len(p)), false)
		default:
			err = v.WriteAt(p, off, false)
		}

		if err != nil {
			t.Fatal(err)
		}
	}
}

//weir:race-soak-only
//weir:extra
func TestShipperFollows(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	a, b := r.volume("a", 4<<20), r.volume("b", 1<<20)
	r.start()

	for range 8 {
		scribble(t, rnd, a, 20)
		scribble(t, rnd, b, 5)
		r.commit()
		r.same(a)
		r.same(b)
	}

	if st := r.ship.Status(); st.State != Following || st.Commits == 0 || st.Head != r.group.Ledger().Committed {
		t.Errorf("status is %+v", st)
	}
}

// TestExactlyOnce fails calls before or after their effect, with occasional gateway restarts. Every
// point is committed once, in order, with the right content.
//
//weir:race-soak-only
func TestExactlyOnce(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	v := r.volume("v", 2<<20)

	faults := rand.New(rand.NewPCG(seed, 1)) // used under the store's lock
	r.store.fault = func(string, bool) error {
		if faults.IntN(5) == 0 {
			return errors.New("the link broke")
		}
		return nil
	}

	for round := range 12 {
		r.start()
		scribble(t, rnd, v, 10)

		if round%3 == 0 {
			if _, err := r.group.Seal(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			r.reopen()
			v = r.group.Volumes()[0]
			continue
		}

		r.commit()
		r.same(v)
		_ = r.halt()
	}

	var last ident.Point
	for _, c := range r.store.commits {
		if c.Previous != last {
			t.Fatalf("%s builds on %s, not on %s", c.Point(), c.Previous, last)
		}
		last = c.Point()
	}
}

// TestStopWhileCommitIsOpen stops a gateway that does not know whether its last commit succeeded.
// It did, and the restarted gateway continues from it.
func TestStopWhileCommitIsOpen(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)

	broken := make(chan struct{})
	r.store.fault = func(call string, after bool) error {
		select {
		case <-broken:
			return errors.New("the link is broken")
		default:
		}
		if call == "commit" && after {
			close(broken)
			return errors.New("the link broke")
		}
		return nil
	}

	r.start()
	rnd := rand.New(rand.NewPCG(2, 2))
	scribble(t, rnd, v, 3)

	if _, err := r.group.Seal(t.Context(), ""); err != nil {
		t.Fatal(err)
	}

	<-broken
	r.reopen()
	r.store.mu.Lock()
	r.store.fault = nil
	r.store.mu.Unlock()

	v = r.group.Volumes()[0]
	r.start()
	scribble(t, rnd, v, 3)
	r.commit()
	r.same(v)
}

// A gateway whose group was taken over notices that even without any writes.
func TestFencedGatewayRefusesWrites(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.start()
	scribble(t, rand.New(rand.NewPCG(1, 1)), v, 3)
	r.commit()

	if _, err := r.store.OpenSession(t.Context(), SessionRequest{}); err != nil { // another gateway
		t.Fatal(err)
	}
	if err := <-r.done; !errors.Is(err, rpc.ErrStaleTerm) {
		t.Fatalf("Run returned %v", err)
	}

	r.stop()
	r.stop = nil
	if err := v.WriteAt(make([]byte, 512), 0, false); !errors.Is(err, target.ErrFenced) {
		t.Fatalf("a fenced gateway answered a write with %v", err)
	}
	if st := r.ship.Status(); st.State != Fenced || st.Reason == "" {
		t.Errorf("status is %+v", st)
	}
}

func TestMissingPacksAreSentAgain(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 4<<20)

	lost := false
	r.store.fault = func(call string, after bool) error {
		if call == "commit" && !after && !lost {
			lost = true
			clear(r.store.packs)
			return rpc.ErrMissing
		}
		return nil
	}

	noise := make([]byte, 2<<20)
	rnd := rand.New(rand.NewPCG(3, 3))
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}

	if err := v.WriteAt(noise, 0, false); err != nil {
		t.Fatal(err)
	}

	r.start()
	r.commit()
	r.same(v)

	if !lost {
		t.Error("the fault did not fire")
	}
}

// The provider reports missing packs and the link breaks, but the next session finds that the
// commit succeeded.
func TestCommittedAllTheSame(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 4<<20)

	told, broken := false, false
	r.store.fault = func(call string, after bool) error {
		switch {
		case call == "commit" && after && !told:
			told = true
			clear(r.store.packs)
			return rpc.ErrMissing
		case call == "put" && told && !broken:
			broken = true
			return errors.New("the link broke")
		}
		return nil
	}

	noise := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{6}).Read(noise) // never fails
	if err := v.WriteAt(noise, 0, false); err != nil {
		t.Fatal(err)
	}

	r.start()
	r.commit()
	r.same(v)

	if !broken {
		t.Error("the fault did not fire")
	}
}

// While the provider is full, the status says so even between session attempts. It keeps the text
// of a limit, but not the internal details of a full disk.
func TestRefusedUntilCommitted(t *testing.T) {
	t.Run("disk", func(t *testing.T) { testRefusedUntilCommitted(t, rpc.ErrFull, false) })
	t.Run("limit", func(t *testing.T) { testRefusedUntilCommitted(t, rpc.ErrAtLimit, true) })
}

func testRefusedUntilCommitted(t *testing.T, refusal error, detailed bool) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	scribble(t, rand.New(rand.NewPCG(5, 5)), v, 10)

	if _, err := r.group.Seal(t.Context(), ""); err != nil {
		t.Fatal(err)
	}

	full, sessions, again := true, 0, make(chan struct{})
	r.store.fault = func(call string, after bool) error {
		switch {
		case !full || after:
		case call != "open":
			return fmt.Errorf("%w: details", refusal)
		default:
			if sessions++; sessions == 3 {
				close(again)
			}
		}
		return nil
	}

	r.start()
	<-again
	if got := r.ship.Status().Refused; !errors.Is(got, rpc.ErrFull) || strings.Contains(got.Error(), "details") != detailed {
		t.Errorf("while the provider is full: %v", got)
	}

	r.store.mu.Lock()
	full = false
	r.store.mu.Unlock()

	r.commit()
	if got := r.ship.Status().Refused; got != nil {
		t.Errorf("once a point is committed: %v", got)
	}

	r.same(v)
}

// The provider has no space for packs, and hosts discard their content. The refused epoch is merged
// with the discards, and the remainder is inlined in a commit.
func TestRefusedMakesRoom(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 4<<20)
	noise := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{8}).Read(noise) // never fails

	if err := v.WriteAt(noise, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := r.group.Seal(t.Context(), ""); err != nil {
		t.Fatal(err)
	}

	var once sync.Once
	refused := make(chan struct{})
	r.store.fault = func(call string, _ bool) error {
		if call != "put" {
			return nil
		}
		once.Do(func() { close(refused) })
		return rpc.ErrFull
	}

	r.start()
	<-refused
	if err := v.Trim(0, int64(len(noise)), false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	r.same(v)
}

// A long epoch completes over a link that keeps breaking, because each session sends only the packs
// that are still missing.
//
//weir:race-soak-only
//weir:extra
func TestBrokenEpochGoesOn(t *testing.T) {
	const packs = 6 // of maximum size; each session transfers one
	r := newRig(t)
	v := r.volume("v", 64<<20)
	noise := make([]byte, 1<<20)
	rnd := rand.NewChaCha8([32]byte{5})
	for off := int64(0); off < packs*pack.MaxBytes; off += int64(len(noise)) {
		_, _ = rnd.Read(noise) // never fails
		if err := v.WriteAt(noise, off, false); err != nil {
			t.Fatal(err)
		}
	}

	broken := errors.New("the link broke")
	left, breaks := 0, 0
	r.store.fault = func(call string, after bool) error {
		switch {
		case call == "open" && !after:
			left = 1
		case call == "put" && !after && left == 0:
			breaks++
			return broken
		case call == "put" && after:
			left--
		}

		if breaks > 3*packs {
			t.Error("sessions send the same packs again and again")
			r.store.fault = nil
		}

		return nil
	}

	r.start()
	r.commit()
	r.same(v)

	if breaks == 0 {
		t.Error("no session broke")
	}
}
