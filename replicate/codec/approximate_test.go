package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec/deflate"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// program returns machine code of the given number of functions that call each other, followed by a
// table of their addresses. In later versions, some functions are longer.
func program(seed uint64, functions, version int) (code []byte) {
	starts := make([]int, functions)
	type call struct{ at, to int }
	var calls []call
	for f := range starts {
		starts[f] = len(code)
		rnd := rand.New(rand.NewPCG(seed, uint64(f)))
		for range 3 + rnd.IntN(8) {
			for range 4 + rnd.IntN(60) {
				code = append(code, byte(0x40+rnd.IntN(64)))
			}
			code = append(code, opcodeCall, 0, 0, 0, 0)
			calls = append(calls, call{len(code), rnd.IntN(functions)})
		}

		if rnd.IntN(16) == 0 {
			code = append(code, bytes.Repeat([]byte{0x90}, version*(1+rnd.IntN(40)))...)
		}
	}

	for _, c := range calls {
		binary.LittleEndian.PutUint32(code[c.at-4:], uint32(starts[c.to]-c.at))
	}

	for _, at := range starts {
		code = binary.LittleEndian.AppendUint64(code, uint64(0x400000+at))
	}

	return code
}

// update returns a volume with a program, and an epoch that writes its next version at off.
func update(seed uint64, functions, off int) (old, now []byte, c VolumeChange) {
	before, after := program(seed, functions, 0), program(seed, functions, 1)
	old = make([]byte, blockCeil(int64(max(len(before), off+len(after)))))
	copy(old, before)
	now = bytes.Clone(old)
	copy(now[off:], after)

	return old, now, VolumeChange{
		Volume:  volumeID(1),
		Size:    int64(len(now)),
		Old:     memView(old),
		New:     memView(now),
		Extents: []Extent{{Off: int64(off), Len: int64(len(after))}},
	}
}

// decodesTo checks that packs turn the first volume from old into now, and returns their size.
func decodesTo(t testing.TB, packs [][]byte, old, now []byte) (wire int) {
	t.Helper()
	v := volumeID(1)
	if got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: int64(len(now))})[v]; !bytes.Equal(got, now) {
		t.Fatalf("differs at %d", matchForward(got, now))
	}
	return len(bytes.Join(packs, nil))
}

// A rebuilt program costs a fraction of its exact copies and literals. Older nodes and hurried
// gateways get those instead.
func TestRebuiltProgram(t *testing.T) {
	for name, off := range map[string]int{"in a new file": 2 << 20, "in place": 0} {
		old, now, c := update(1, 5000, off)
		encode := func(formatMax uint32, pressure Pressure) int {
			e := NewEncoder(Options{})
			e.WriteUpTo(formatMax)
			e.SetEffort(Effort{Pressure: pressure})
			_, packs := encodeAll(t, e, []VolumeChange{c})
			return decodesTo(t, packs, old, now)
		}

		approximate, exact, hurried := encode(FrameType, 0), encode(approximateFrameType-1, 0), encode(FrameType, MaxPressure)
		if approximate > exact/4 || hurried < exact {
			t.Errorf("%s: %d bytes, %d for an older node, %d in a hurry", name, approximate, exact, hurried)
		}
	}
}

// In a large copy, only a slow link justifies approximate copies that the model has not asked for.
// Outside of one, a busy link does too, unless it is fast enough for bulk packs.
func TestApproximateCopiesInLargeCopy(t *testing.T) {
	old, now, c := update(1, 2000, 1<<20)
	for _, step := range []struct {
		effort Effort
		want   bool
	}{
		{Effort{Pressure: SlowLink, BurstBytes: 1 << 30}, true},
		{Effort{Pressure: BusyLink, BurstBytes: 1 << 30}, false},
		{Effort{Pressure: BusyLink, BurstBytes: copyEpochMin / 2}, true},
		{Effort{Pressure: BusyLink, BurstBytes: copyEpochMin / 2, Bulk: true}, false},
	} {
		encode := func(formatMax uint32) int {
			e := NewEncoder(Options{})
			e.WriteUpTo(formatMax)
			e.SetEffort(step.effort)
			_, packs := encodeAll(t, e, []VolumeChange{c})
			return decodesTo(t, packs, old, now)
		}

		allowed := encode(FrameType)
		exact := encode(approximateFrameType - 1)
		if approximated := allowed < exact/2; approximated != step.want {
			t.Errorf("%+v: %d bytes, and %d without approximate copies", step.effort, allowed, exact)
		}
	}
}

// Log lines also match earlier ones except for a few bytes, but corrections would make them larger.
func TestLogsAreNotApproximated(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 2))
	var now []byte
	for i := 0; len(now) < 512<<10; i++ {
		now = fmt.Appendf(now, "2026-11-22 INFO the request was served from the cache, id=%04d status=200 in %03d us\n", rnd.IntN(1e4), rnd.IntN(1e3))
	}

	now = now[:512<<10]
	c := VolumeChange{
		Volume:  volumeID(1),
		Size:    512 << 10,
		Old:     memView(now[:256<<10]),
		New:     memView(now),
		Extents: []Extent{{Off: 256 << 10, Len: 256 << 10}},
	}

	older := NewEncoder(Options{})
	older.WriteUpTo(approximateFrameType - 1)
	_, exact := encodeAll(t, older, []VolumeChange{c})
	if _, packs := encodeAll(t, NewEncoder(Options{}), []VolumeChange{c}); len(packs[0]) != len(exact[0]) {
		t.Errorf("%d bytes, and %d without approximate copies", len(packs[0]), len(exact[0]))
	}
}

// damagedUpdate encodes a rebuilt program with further changes and unreadable old content, and
// decodes it.
func damagedUpdate(t *testing.T, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 0))
	old, now, c := update(seed, 50+rnd.IntN(600), rnd.IntN(2)*rnd.IntN(300<<10))
	written := now[c.Extents[0].Off:][:c.Extents[0].Len]
	for range rnd.IntN(12) {
		p := written[rnd.IntN(len(written)):]
		switch p = p[:min(len(p), rnd.IntN(1<<rnd.IntN(15)))]; rnd.IntN(5) {
		case 0:
			clear(p)
		case 1:
			fill(rnd, p)
		case 2:
			copy(p, old[rnd.IntN(len(old)):])
		case 3:
			copy(p, written[rnd.IntN(len(written)):])
		default:
			copy(p, deflateAs(deflate.NewCompressor(), nil, old[:len(p)/2], innerZlib|6))
		}
	}

	if hole := blockFloor(int64(rnd.IntN(len(old)))); rnd.IntN(3) == 0 && hole+2*cursorBytes < c.Extents[0].Off {
		c.Old = holedView{memView(old), hole, hole + blockSize}
	}

	_, packs := encodeAll(t, NewEncoder(Options{Sensitivity: []Sensitivity{Balanced, Thorough}[rnd.IntN(2)]}), []VolumeChange{c})
	decodesTo(t, packs, old, now)
}

func TestApproximateRoundTrip(t *testing.T) {
	seed := testenv.Seed(t)
	for i := range uint64(30) {
		damagedUpdate(t, seed+i)
	}
}

func FuzzApproximateRoundTrip(f *testing.F) {
	f.Add(uint64(0))
	f.Fuzz(damagedUpdate)
}

// approximateFixture returns a pack of frame type 7 with approximate copies, as the first build
// with that type wrote it.
func approximateFixture(t testing.TB) (old, now, b []byte) {
	old, now, c := update(7, 1500, 1<<20)
	return old, now, fixture(t, "frame-type-7.pack", func() []byte {
		_, packs := encodeAll(t, NewEncoder(Options{}), []VolumeChange{c})
		return packs[0]
	})
}

// If this test fails, the model of package approx has changed, and stored packs cannot be decoded.
func TestFrameTypeSeven(t *testing.T) {
	old, now, b := approximateFixture(t)
	decodesTo(t, [][]byte{b}, old, now)
}

// A node whose old program differs reports that, and emits nothing wrong.
func TestApproximateBaseMismatch(t *testing.T) {
	old, now, b := approximateFixture(t)
	for _, at := range []int{100, 5000, 200_000} {
		other := bytes.Clone(old)
		other[at] ^= 0x10
		var chunks []Chunk
		to := target(other, int64(len(now)), &chunks)
		if err := Decode(t.Context(), Packs(b), to); !errors.Is(err, ErrBaseMismatch) || len(chunks) > 0 {
			t.Errorf("old byte %d changed: error is %v after %d chunks", at, err, len(chunks))
		}
	}
}

// FuzzApproximateFrame feeds the decoder frames that derive from one with approximate copies.
func FuzzApproximateFrame(f *testing.F) {
	old, now, c := update(3, 100, 64<<10)
	after := now[64<<10:][:4<<10]
	z := &inner{
		kind:    innerApproximate,
		content: bytes.Clone(after),
		wanted:  after,
		address: c.Extents[0].Off,
		matches: []match{{at: 10, n: 2000, op: opNear, from: origin{0, -64 << 10}}},
	}

	copy(z.content[10:2010], old[10:])
	w := &frameWriter{}
	w.startEpoch()
	w.begin(passData, volumeID(1), blockSize, 0)
	w.leaves(0, leaf.Key{}.Of(after))
	w.dataChunk(z.address, classify.LargeData, after, 0, []match{{n: len(after), op: opInner, inner: z}})
	w.closeSegment()

	payload, _, _ := w.appendTo(nil, nil, FrameType, [numColumns]engine.Squeeze{})
	frame := func(payload []byte) []byte {
		return pack.AppendFrame(pack.AppendHeader(nil, pack.Wire), FrameType, payload)
	}

	want := bytes.Clone(old)
	copy(want[z.address:], after)
	decodesTo(f, [][]byte{frame(payload)}, old, want)
	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) { checkHostileFrame(t, old, now, frame(payload)) })
}
