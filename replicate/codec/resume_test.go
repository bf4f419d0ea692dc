package codec

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// memoryLog is a ResumeLog, and the provider that has its packs.
type memoryLog struct {
	layout Layout
	marks  []Mark
	packs  map[pack.ID][]byte

	progress []float64 // of the last attempt, after each pack
}

func (l *memoryLog) Earlier(context.Context) (Layout, []Mark, error) { return l.layout, l.marks, nil }

func (l *memoryLog) Begin(layout Layout, kept []Mark) { l.layout, l.marks = layout, slices.Clone(kept) }

func (l *memoryLog) Add(mark Mark) { l.marks = append(l.marks, mark) }

// attempt encodes changes with a new Encoder, and checks what all packs of the epoch decode to. It
// returns the number of packs that were kept from the earlier attempt.
func (l *memoryLog) attempt(t *testing.T, changes []VolumeChange, effort Effort, pieceSize int64) (kept int) {
	t.Helper()
	e := NewEncoder(Options{SmallPacks: func(int64) bool { return true }, WarmBytes: -1})
	e.pieceSize = pieceSize
	e.SetEffort(effort)
	e.SetResumeLog(l)
	l.progress = nil

	sum, err := e.Encode(t.Context(), changes, func(p pack.Pack) error {
		l.progress = append(l.progress, e.Progress())
		if p.Bytes == nil {
			kept++
		} else {
			l.packs[p.ID] = bytes.Clone(p.Bytes)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	var packs [][]byte
	var packBytes, charged uint64
	for _, ref := range sum.Packs {
		packs = append(packs, l.packs[ref.ID])
		packBytes += uint64(ref.Size)
	}

	old, sizes := map[ident.VolumeID][]byte{}, map[ident.VolumeID]int64{}
	for _, c := range changes {
		old[c.Volume], sizes[c.Volume] = c.Old.(memView), c.Size
	}

	decoded := apply(t, slices.DeleteFunc(slices.Clone(packs), pack.IsBulk), old, sizes)
	applyRawSlots(t, packs, decoded[changes[0].Volume])
	for i, c := range changes {
		want := c.New.(memView)
		if !bytes.Equal(decoded[c.Volume], want) || sum.Volumes[i].State != stateOf(c.Volume, want) {
			t.Fatalf("after %d kept packs, volume %d has the wrong content or state hash", kept, i)
		}
		for _, count := range sum.Volumes[i].Counts {
			charged += count.WireBytes
		}
	}
	if charged != packBytes {
		t.Errorf("the statistics have %d bytes for packs of %d", charged, packBytes)
	}
	return kept
}

// applyRawSlots writes the slots of the bulk packs among packs, none of which is compressed.
func applyRawSlots(t *testing.T, packs [][]byte, content []byte) {
	const slotNumberAt = 14 // docs/dev/formats/pack.md, section 3
	for _, p := range packs {
		if !pack.IsBulk(p) {
			continue
		}
		err := pack.Frames(p, func(f pack.Frame) error {
			slot, _ := binary.Uvarint(f.Payload[slotNumberAt:])
			copy(content[slot*pack.SlotBytes:], f.Payload[len(f.Payload)-pack.SlotBytes:])
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// interruptedEpoch has an unwritten volume, and two with new, zeroed and unchanged blocks. The last
// one has metadata.
func interruptedEpoch(t *testing.T) []VolumeChange {
	const size = 2<<20 + 512
	random := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	var changes []VolumeChange
	for i := range byte(3) {
		old := make([]byte, size)
		fill(random, old)

		new := bytes.Clone(old)
		change := VolumeChange{Volume: volumeID(i + 1), Size: size, Old: memView(old), New: memView(new)}
		change.State = stateOf(change.Volume, old)
		if i > 0 {
			fill(random, new[100:])
			clear(new[1<<20:][:64<<10])
			copy(new[3<<19:][:64<<10], old[3<<19:])
			change.Extents = largeWrite(old, new, 100)[0].Extents
		}
		changes = append(changes, change)
	}

	changes[2].layout = &VolumeLayout{Metadata: [][2]int64{{8 << 10, 900 << 10}, {5 << 18, 2 << 20}}}
	return changes
}

// After any number of packs, another process continues with another effort and without the
// file-system map.
func TestEpochContinuesAfterEachPack(t *testing.T) {
	changes := interruptedEpoch(t)
	withoutMap := slices.Clone(changes)
	withoutMap[2].layout = nil

	for _, size := range []int64{pieceSize, 700 << 10} {
		first := &memoryLog{packs: map[pack.ID][]byte{}}
		first.attempt(t, changes, Effort{}, size)
		if len(first.marks) < 4 {
			t.Fatalf("the epoch has only %d packs", len(first.marks))
		}

		for stored := range len(first.marks) + 1 {
			log := &memoryLog{layout: first.layout, marks: first.marks[:stored], packs: first.packs}
			if kept := log.attempt(t, withoutMap, Effort{Pressure: MaxPressure}, size); kept != stored {
				t.Errorf("pieces of %d bytes: %d of %d packs are kept", size, kept, stored)
			}
			if !slices.Equal(log.progress[:stored], first.progress[:stored]) || !slices.IsSorted(log.progress) {
				t.Errorf("after %d packs, the progress is %v, and was %v", stored, log.progress, first.progress)
			}

			all := len(log.marks)
			if kept := log.attempt(t, withoutMap, Effort{}, size); kept != all {
				t.Errorf("pieces of %d bytes: the third attempt keeps %d of %d packs", size, kept, all)
			}
		}
	}
}

func TestEpochWithBulkPacksContinuesAfterAPiece(t *testing.T) {
	const size = 1 << 20
	changes := largeWrite(nil, randomBytes(t, (piecesPerMark+2)*size), 0)
	first := &memoryLog{packs: map[pack.ID][]byte{}}
	first.attempt(t, changes, Effort{Bulk: true}, size+pack.SlotBytes)

	for stored, want := range map[int]int{piecesPerMark - 1: 0, piecesPerMark + 1: piecesPerMark + 1} {
		log := &memoryLog{layout: first.layout, marks: first.marks[:stored], packs: first.packs}
		if kept := log.attempt(t, changes, Effort{}, pieceSize); kept != want {
			t.Errorf("%d of %d packs are kept, want %d", kept, stored, want)
		}
	}
}

// Packs are kept only up to the first block that differs from the earlier attempt.
func TestPacksOfOtherContentAreNotKept(t *testing.T) {
	changes := interruptedEpoch(t)
	log := &memoryLog{packs: map[pack.ID][]byte{}}
	log.attempt(t, changes, Effort{}, pieceSize)

	for name, off := range map[string]int{"new": 2<<20 - 1, "zeroed": 1<<20 + 5, "unchanged": 3<<19 + 5} {
		all := len(log.marks)
		changes[1].New.(memView)[off]++
		if kept := log.attempt(t, changes, Effort{}, pieceSize); kept == 0 || kept >= all {
			t.Errorf("after a write to a block that was %s, %d of %d packs are kept", name, kept, all)
		}
	}
}

// The rest of a piece copies from the part that earlier attempts have sent, but only if that part
// has the recorded digest.
func TestResumedPieceCopiesFromItsStart(t *testing.T) {
	const half = 3 << 20
	content := randomBytes(t, half)
	clear(content[1<<20:][:128<<10])
	changes := largeWrite(nil, slices.Concat(content, content), 0)
	packBytes := func(l *memoryLog) (n uint32) {
		for _, mark := range l.marks {
			n += mark.Pack.Size
		}
		return n
	}

	log := &memoryLog{packs: map[pack.ID][]byte{}}
	log.attempt(t, changes, Effort{}, pieceSize)
	uninterrupted := packBytes(log)

	for stored := 1; stored <= 3; stored++ {
		log.marks = log.marks[:stored]
		log.attempt(t, changes, Effort{}, pieceSize)
		if got := packBytes(log); got > uninterrupted+uninterrupted/50 {
			t.Errorf("resumed after %d packs, the epoch has %d bytes instead of %d", stored, got, uninterrupted)
		}
	}

	log.marks = log.marks[:3]
	log.marks[2].End.Results++
	log.attempt(t, changes, Effort{}, pieceSize)
	if got := packBytes(log); got < uninterrupted+half/4 {
		t.Errorf("blocks with the wrong digest were used: %d bytes, and %d without interruption", got, uninterrupted)
	}
}
