package replicate

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/signature"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// Leaves and ReadPoint make the store a Content of its newest point.
func (s *store) Leaves(_ context.Context, p ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int) (out []leaf.Leaf, err error) {
	err = s.around("leaves", func() error {
		if p != s.headLocked() {
			return rpc.ErrUnknown
		}
		b := s.content[v][first*leaf.BlockSize:]
		for i := range count {
			out = append(out, scheme.Of(int64(first)+int64(i), b[i*leaf.BlockSize:min((i+1)*leaf.BlockSize, len(b))]))
		}
		return nil
	})
	return out, err
}

func (s *store) ReadPoint(_ context.Context, p ident.Point, v ident.VolumeID, off int64, n int) (b []byte, err error) {
	err = s.around("read", func() error {
		if p != s.headLocked() {
			return rpc.ErrUnknown
		}
		b = append(b, s.content[v][off:off+int64(n)]...)
		return nil
	})
	return b, err
}

func (s *store) Source(p ident.Point, v chain.VolumeState, near blocksync.Reader) *blocksync.Source {
	return blocksync.SourceAt(storeConn{storeVolume: storeVolume{store: s, point: p, volume: v.Volume}}, p, v, near)
}

func (s *store) SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	point, err := rpc.ToPoint(q.GetPoint())
	if err != nil {
		return nil, err
	}
	return signature.Answer(ctx, storeVolume{s, point, ident.VolumeID{UUID: ident.UUID(q.GetVolume())}}, q, 1)
}

// storeVolume implements blocksync.Points for one volume of a store.
type storeVolume struct {
	store  *store
	point  ident.Point
	volume ident.VolumeID
}

func (v storeVolume) ReadPoint(ctx context.Context, r *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	data, err := v.store.ReadPoint(ctx, v.point, v.volume, r.Offset, int(r.Length))
	return &rpc.ReadPointReply{Data: data}, err
}

func (v storeVolume) Leaves(ctx context.Context, r *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	scheme, err := rpc.ToScheme(r.GetScheme())
	if err != nil {
		return nil, err
	}
	leaves, err := v.store.Leaves(ctx, v.point, v.volume, scheme, r.First, int(r.Count))
	if err != nil {
		return nil, err
	}
	encoded, err := binary.Append(nil, binary.LittleEndian, leaves)
	return &rpc.LeavesReply{Leaves: encoded}, err
}

func (v storeVolume) ExplainPoint(context.Context, *rpc.ExplainPointRequest) (*rpc.ExplainPointReply, error) {
	return nil, rpc.ErrUnknown // a store keeps only its newest point
}

// storeConn serves one volume of a store like a node, and counts the bytes of all calls that carry
// hashes.
type storeConn struct {
	grpc.ClientConnInterface
	storeVolume
}

func (c storeConn) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) (err error) {
	var result proto.Message
	switch blocks := (blocksync.Server{Points: c}); r := request.(type) {
	case *rpc.ReadBlocksRequest:
		result, err = blocks.ReadBlocks(ctx, r)
	case *rpc.ChangedBlocksRequest:
		result, err = blocks.ChangedBlocks(ctx, r)
	case *rpc.SumBlocksRequest:
		result, err = blocks.SumBlocks(ctx, r)
	case *rpc.CompareBlocksRequest:
		result, err = blocks.CompareBlocks(ctx, r)
	case *rpc.LeavesRequest:
		result, err = c.Leaves(ctx, r)
	default:
		err = status.Error(codes.Unimplemented, method)
	}
	if err != nil {
		return err
	}

	if _, isData := request.(*rpc.ReadBlocksRequest); !isData {
		c.store.hashBytes.Add(int64(proto.Size(request.(proto.Message)) + proto.Size(result)))
	}
	proto.Merge(reply.(proto.Message), result)
	return nil
}

func (s *store) Head(context.Context, ident.GroupID) (h Head, err error) {
	err = s.around("head", func() error {
		if n := len(s.commits); n > 0 {
			h.Point, h.Volumes = s.headLocked(), s.commits[n-1].Volumes
		}
		return nil
	})
	return h, err
}

func (s *store) Retain(_ context.Context, p ident.Point, _ string) error {
	return s.around("keep", func() error {
		s.kept = append(s.kept, p)
		return nil
	})
}

// restored returns a rig for another gateway whose directory is restored from r's store.
func (r *rig) restored(name string) *rig {
	r.t.Helper()
	o := &rig{t: r.t, dir: r.t.TempDir() + "/" + name, store: r.store, gateway: ident.NewUUID(), act: Restored}
	_, err := Restore(r.t.Context(), RestoreOptions{
		Group:       r.group.ID(),
		GroupName:   "g",
		Provider:    r.store,
		Content:     r.store,
		Gateway:     o.gateway,
		GatewayName: name,
		Dir:         o.dir,
		Intercept:   intercept.Options{LogBudget: 64 << 20},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if o.group, err = intercept.Open(o.dir, intercept.Options{LogBudget: 64 << 20}); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = o.halt(); _ = o.group.Close() })
	return o
}

// fenced waits until the shipper stops by itself with want, and checks that the group rejects
// writes.
func (r *rig) fenced(want error) {
	r.t.Helper()
	err := <-r.done
	r.stop()
	r.stop = nil
	if !errors.Is(err, want) {
		r.t.Fatalf("Run returned %v, want %v", err, want)
	}
	if err := r.group.Volumes()[0].WriteAt(make([]byte, 512), 0, false); !errors.Is(err, target.ErrFenced) {
		r.t.Fatalf("a group whose history is another's answered a write with %v", err)
	}
}

// TestRestoreAndOverwrite has two gateways take a group from each other. The second restores it and
// continues. The first is fenced, also after a restart, and then commits its own diverged content
// as the next point.
//
//weir:race-soak-only
func TestRestoreAndOverwrite(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	first := newRig(t)
	a, b := first.volume("a", 6<<20), first.volume("b", 1<<20+512)
	first.start()
	scribble(t, rnd, a, 40)
	scribble(t, rnd, b, 10)
	first.commit()
	before := first.group.Ledger().Committed

	second := first.restored("second")
	for i, v := range second.group.Volumes() {
		if want := first.group.Volumes()[i]; v.ID() != want.ID() || v.Name() != want.Name() || v.BlockSize() != want.BlockSize() {
			t.Errorf("volume %d is %s, want %s", i, v.Name(), want.Name())
		}
		second.same(v)
	}

	first.fenced(rpc.ErrStaleTerm)
	second.start()

	for range 3 {
		scribble(t, rnd, second.group.Volumes()[0], 20)
		second.commit()
		second.same(second.group.Volumes()[0])
	}

	second.reopen()
	second.act = None
	second.start()
	scribble(t, rnd, second.group.Volumes()[1], 5)
	second.commit()
	second.same(second.group.Volumes()[1])

	if second.acted != 1 || second.group.Timeline() == before.Timeline {
		t.Errorf("acted %d times, timeline %s", second.acted, second.group.Timeline())
	}

	first.reopen()
	first.start()
	first.fenced(rpc.ErrHistory)
	first.reopen()
	first.act = Overwrite
	replaced := second.group.Ledger().Committed

	faults := 0
	first.store.fault = func(call string, after bool) error { // lose the response to the commit once
		if call == "commit" && after && faults == 0 {
			faults++
			return errors.New("the link broke")
		}
		return nil
	}

	first.start()
	scribble(t, rnd, first.group.Volumes()[0], 10)
	first.commit()

	for _, v := range first.group.Volumes() {
		first.same(v)
	}

	if faults != 1 || first.acted != 1 {
		t.Errorf("%d faults, acted %d times", faults, first.acted)
	}
	if len(first.store.kept) == 0 || first.store.kept[0] != replaced {
		t.Errorf("kept are %v, replaced was %s", first.store.kept, replaced)
	}

	second.fenced(rpc.ErrStaleTerm)
}

// A gateway that dies around the overwriting commit resumes after a restart, whether or not the
// commit took effect.
//
//weir:race-soak-only
func TestOverwriteSurvivesARestart(t *testing.T) {
	for _, after := range []bool{false, true} {
		first := newRig(t)
		v := first.volume("v", 2<<20)
		rnd := rand.New(rand.NewPCG(4, 4))
		first.start()
		scribble(t, rnd, v, 10)
		first.commit()
		second := first.restored("second")
		second.start()
		scribble(t, rnd, second.group.Volumes()[0], 10)
		second.commit()
		first.fenced(rpc.ErrStaleTerm)

		first.reopen()
		first.act = Overwrite

		died := make(chan struct{})
		first.store.fault = func(call string, when bool) error {
			if call != "commit" || when != after {
				return nil
			}
			select {
			case <-died:
			default:
				close(died)
			}
			return errors.New("the link broke")
		}

		first.start()
		<-died
		first.store.mu.Lock()
		first.store.fault = nil
		first.store.mu.Unlock()

		first.reopen()
		first.start()
		scribble(t, rnd, first.group.Volumes()[0], 10)
		first.commit()
		first.same(first.group.Volumes()[0])
	}
}

// A restore rejects damaged data from the provider.
func TestRestoreChecksWhatItGets(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.start()

	if err := v.WriteAt([]byte{1, 2, 3, 511: 4}, 4096, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	_ = r.halt()
	r.store.mu.Lock()
	r.store.content[v.ID()][4096]++
	r.store.mu.Unlock()

	dir := t.TempDir() + "/x"
	opt := RestoreOptions{Group: r.group.ID(), Provider: r.store, Content: r.store, Gateway: ident.NewUUID(), Dir: dir}
	if _, err := Restore(t.Context(), opt); !errors.Is(err, intercept.ErrRestored) {
		t.Fatalf("restored with %v", err)
	}
	if _, err := intercept.Open(dir, intercept.Options{}); !errors.Is(err, intercept.ErrNotGroup) {
		t.Fatalf("the directory of a restore that failed opens with %v", err)
	}

	r.store.mu.Lock()
	r.store.content[v.ID()][4096]--
	r.store.mu.Unlock()

	if _, err := Restore(t.Context(), opt); err != nil {
		t.Fatalf("restored again: %v", err)
	}
}

// A group whose initial sync is incomplete stays with its gateway, because nobody else has all its
// data.
func TestPartialIsNotTaken(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.start()
	scribble(t, rand.New(rand.NewPCG(1, 0)), v, 3)
	r.commit()
	r.store.mu.Lock()
	r.store.commits[len(r.store.commits)-1].Volumes[0].Partial = true
	term := r.store.term
	r.store.mu.Unlock()

	opt := RestoreOptions{
		Group:    r.group.ID(),
		Provider: r.store,
		Content:  r.store,
		Gateway:  ident.NewUUID(),
		Dir:      t.TempDir() + "/x",
	}

	if _, err := Restore(t.Context(), opt); !errors.Is(err, chain.ErrPartial) {
		t.Errorf("restored with %v", err)
	}

	r.store.mu.Lock()
	defer r.store.mu.Unlock()

	if r.store.term != term {
		t.Error("the group was taken from its gateway")
	}
}

// A restore reuses local blocks only if their hash matches the point.
func TestRestoreTakesWhatIsNear(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.start()

	p := make([]byte, 1<<20)
	for i := range p {
		p[i] = byte(i>>12) ^ byte(i*7) | 1
	}

	if err := v.WriteAt(p, 0, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	_ = r.halt()
	near := bytes.Clone(p)
	for _, block := range []int{0, 17, 18, 255} {
		near[block*4096+99] ^= 0x10
	}

	opt := RestoreOptions{
		Group:    r.group.ID(),
		Provider: r.store,
		Content:  r.store,
		Gateway:  ident.NewUUID(),
		Dir:      t.TempDir() + "/x",
		Near: func(id ident.VolumeID, b []byte, off int64) bool {
			return id == v.ID() && copy(b, near[off:]) == len(b)
		},
	}

	done, err := Restore(t.Context(), opt)
	if err != nil || done.Fetched != 4*4096 || done.Near != 1<<20-4*4096 {
		t.Errorf("%+v, %v", done, err)
	}

	opt.Near = func(ident.VolumeID, []byte, int64) bool { return false }
	opt.Dir = t.TempDir() + "/x"
	var told []string
	opt.Report = func(step string, done, total int64) { told = append(told, fmt.Sprintf("%s %d/%d", step, done, total)) }

	if done, err := Restore(t.Context(), opt); err != nil || done.Fetched != 1<<20 {
		t.Errorf("with nothing near: %+v, %v", done, err)
	}
	if want := []string{StepFilling + " 0/1048576", StepFilling + " 1048576/1048576"}; len(told) < 2 || !slices.Equal(told[len(told)-2:], want) {
		t.Errorf("told %q, want %q last", told, want)
	}
}

// An overwrite that would shrink a volume ends, and fences the gateway. It takes the group only if
// the cluster's head was unknown.
func TestOverwriteOfGrownVolumeEnds(t *testing.T) {
	for _, headKnown := range []bool{true, false} {
		first, rnd := newRig(t), rand.New(rand.NewPCG(5, 5))
		v := first.volume("v", 1<<20)
		first.start()
		scribble(t, rnd, v, 3)
		first.commit()
		second := first.restored("second")
		first.fenced(rpc.ErrStaleTerm)
		second.start()

		if err := second.group.Volumes()[0].Resize(2 << 20); err != nil {
			t.Fatal(err)
		}

		second.commit()
		_ = second.halt()

		term := first.store.term
		first.store.fault = func(call string, _ bool) error {
			if call == "head" && !headKnown {
				return errors.New("the link broke")
			}
			return nil
		}

		first.reopen()
		first.act = Overwrite
		first.start()
		first.fenced(grownError{"v", 2 << 20, 1 << 20})

		if taken := first.store.term != term; taken == headKnown || len(first.store.kept) > 0 || first.store.headLocked() != second.group.Ledger().Committed {
			t.Errorf("head known: %v; group taken: %v; snapshots: %v; head: %s", headKnown, taken, first.store.kept, first.store.headLocked())
		}
	}
}

// The copy that a moved volume has left in a group is part of the group's points, so it cannot
// shrink either.
func TestCheckNotShrunkIncludesMovedVolumes(t *testing.T) {
	from, to := newRig(t), newRig(t)
	v := from.volume("v", 1<<20)
	from.start()
	to.start()

	if _, err := v.Regroup(t.Context(), to.group, intercept.RegroupOptions{Lists: new(sync.Mutex), Report: func(_, _ int64) {}}); err != nil {
		t.Fatal(err)
	}

	for size, want := range map[int64]error{1 << 20: nil, 2 << 20: grownError{"v", 2 << 20, 1 << 20}} {
		if err := CheckNotShrunk(from.group, []chain.VolumeState{{Volume: v.ID(), Size: size}}); err != want {
			t.Errorf("%d bytes in the cluster: %v, want %v", size, err, want)
		}
	}
}

// An overwrite during a first sync waits for an operator instead of retrying. It still notices when
// another gateway takes the group.
//
//weir:full-only
func TestOverwriteDuringFirstSyncEnds(t *testing.T) {
	first, rnd := newRig(t), rand.New(rand.NewPCG(6, 6))
	v := first.volume("v", 1<<20)
	first.start()
	scribble(t, rnd, v, 3)
	first.commit()
	second := first.restored("second")
	first.fenced(rpc.ErrStaleTerm)
	second.start()
	scribble(t, rnd, second.group.Volumes()[0], 3)
	second.commit()
	_ = second.halt()

	first.reopen()
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, bytes.Repeat([]byte{7}, 48<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	if _, err := first.group.CreateVolume(intercept.VolumeSpec{
		Name:      "late",
		Adopt:     image,
		BlockSize: 512,
	}); err != nil {
		t.Fatal(err)
	}

	first.act = Overwrite
	first.start()

	testenv.Eventually(t, "the shipper is blocked", func() error {
		if st := first.ship.Status(); st.State != Blocked || !strings.Contains(st.Reason, "volume late") {
			return fmt.Errorf("%s: %s", st.State, st.Reason)
		}
		return nil
	})

	if head := first.store.headLocked(); head != second.group.Ledger().Committed {
		t.Errorf("the cluster's head is %s, want the other gateway's newest point", head)
	}

	second.reopen()
	second.act = Takeover
	second.start()
	first.fenced(rpc.ErrOwned)
}
