package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// Bulk is a parsed bulk pack: frames that a gateway has built, each with one whole slot. It aliases
// the bytes of the pack.
type Bulk struct {
	Volume pack.BulkVolume
	Frames []BulkFrame // in ascending order of their slots; never empty
	Loose  bool        // some frames are of TypeLoose
}

// BulkFrame is one frame of a bulk pack.
type BulkFrame struct {
	At, Len uint32
	Slot    uint64
	Blocks  [SlotBlocks]BlockHead

	typ           uint8
	payload, body []byte // body is the end of payload
}

// ParseBulk checks the checksums and the heads of the frames of a bulk pack, but not their content.
// It fails with pack.ErrCorrupt.
func ParseBulk(b []byte) (*Bulk, error) {
	k := &Bulk{}
	var h Head
	err := pack.Frames(b, func(fr pack.Frame) error {
		body, err := h.parse(fr.Payload)
		if err == nil {
			err = k.add(fr, &h, body)
		}
		if err != nil {
			return fmt.Errorf("frame at %d: %w", fr.At, err)
		}
		return nil
	})
	if err == nil && len(k.Frames) == 0 {
		err = errors.New("it has no frames")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: bulk pack: %v", pack.ErrCorrupt, err)
	}
	return k, nil
}

func (k *Bulk) add(fr pack.Frame, h *Head, body []byte) error {
	n, volume := len(k.Frames), pack.BulkVolume(fr.Payload[1:frameFixed])
	switch {
	case n == pack.BulkFramesMax:
		return fmt.Errorf("more than %d frames", pack.BulkFramesMax)
	case fr.Type != TypeRaw && fr.Type != TypeZstd && fr.Type != TypeLoose:
		return fmt.Errorf("type %d", fr.Type)
	case len(h.Slots) != 1 || len(h.Blocks) != SlotBlocks || len(body) > SlotBytes:
		return fmt.Errorf("%d slots and %d blocks in %d bytes, want one whole slot", len(h.Slots), len(h.Blocks), len(body))
	case n > 0 && (volume != k.Volume || h.Slots[0].Slot <= k.Frames[n-1].Slot):
		return fmt.Errorf("slot %d of volume %x follows slot %d of volume %x", h.Slots[0].Slot, volume, k.Frames[n-1].Slot, k.Volume)
	}

	k.Volume, k.Loose = volume, k.Loose || fr.Type == TypeLoose

	k.Frames = append(k.Frames, BulkFrame{
		At:      fr.At,
		Len:     uint32(pack.FrameHeadBytes + len(fr.Payload)),
		Slot:    h.Slots[0].Slot,
		Blocks:  [SlotBlocks]BlockHead(h.Blocks),
		typ:     fr.Type,
		payload: fr.Payload,
		body:    body,
	})

	return nil
}

// VerifyBulk is ParseBulk, and also decompresses every frame and compares its blocks with their
// leaves.
func VerifyBulk(b []byte, leafKeys *LeafKeys) error {
	k, err := ParseBulk(b)
	if err != nil {
		return err
	}

	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)

	for i := range k.Frames {
		if err := k.Frames[i].verify(buf[:SlotBytes], leafKeys); err != nil {
			return fmt.Errorf("%w: bulk pack: frame at %d: %v", pack.ErrCorrupt, k.Frames[i].At, err)
		}
	}

	return nil
}

func (f *BulkFrame) verify(buf []byte, leafKeys *LeafKeys) error {
	if f.typ == TypeRaw && len(f.body) == SlotBytes {
		buf = f.body
	} else if err := expand(buf, f.typ, f.body); err != nil {
		return err
	}
	for i, k := range f.Blocks {
		if k.Leaf == 0 || !leafKeys.Verify(buf[i*leaf.BlockSize:][:leaf.BlockSize], k.Leaf) {
			return fmt.Errorf("block %d is zero or does not have leaf %016x", i, uint64(k.Leaf))
		}
	}
	return nil
}

// Owner is the volume and the point of all frames of a linked pack, by their numbers in the index.
// A gateway does not know these numbers, so they are in the name of the file. The zero Owner stands
// for a pack that this node has written.
type Owner struct {
	Volume uint32
	Point  uint64
}

// stamp writes the owner into the payload of a frame of blocks.
func (o Owner) stamp(payload []byte) {
	if o != (Owner{}) && len(payload) >= frameFixed {
		binary.LittleEndian.PutUint32(payload[1:], o.Volume)
		binary.LittleEndian.PutUint64(payload[5:], o.Point)
	}
}

// head returns the encoded Head that the frame has in the store.
func (f *BulkFrame) head(o Owner) []byte {
	b := slices.Clone(f.payload[:len(f.payload)-len(f.body)])
	o.stamp(b)
	return b
}

// Link adds a verified bulk pack to the store without writing its content. link must create a hard
// link with the given path to a durable file with that content. The name is not durable until
// Batch.Sync.
func (s *Store) Link(k *Bulk, o Owner, link func(path string) error) (Batch, error) {
	s.mu.Lock()
	no, closed := s.next, s.closed
	s.next++
	s.mu.Unlock()

	if closed {
		return Batch{}, ErrClosed
	}

	path := s.pathOf(no, o)
	if err := link(path); err != nil {
		return Batch{}, errors.Join(fmt.Errorf("link store pack %d: %w", no, err), durable.Remove(s.opt.FS, path))
	}

	last := &k.Frames[len(k.Frames)-1]
	s.mu.Lock()
	s.packs[no] = &info{
		bytes:    int64(last.At + last.Len),
		pending:  1,
		finished: true,
		owner:    o,
		created:  time.Since(s.opened),
	}

	s.bytes.add(no, s.packs[no].bytes)
	s.mu.Unlock()
	s.passing.wrote(no)

	var summary []byte
	for i := range k.Frames {
		summary = appendHeadFrame(summary, k.Frames[i].At, k.Frames[i].Len, k.Frames[i].head(o))
	}

	s.Summaries.append(no, summary)
	return Batch{s: s, no: no, Loose: k.Loose}, nil
}

// Linked returns the number of packs that were added by Link.
func (s *Store) Linked() (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.packs {
		if i.owner != (Owner{}) {
			count++
		}
	}
	return count
}

// ownerOf returns the owner of a linked pack, and the zero Owner for any other number.
func (s *Store) ownerOf(no uint32) Owner {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.packs[no]; i != nil {
		return i.owner
	}
	return Owner{}
}

// AddBulk adds a frame of a verified bulk pack, without compressing it again.
func (b *Builder) AddBulk(f *BulkFrame, o Owner) {
	b.cut()
	b.buf = append(b.buf[:0], f.payload...)
	o.stamp(b.buf)
	b.heads = append(b.heads, f.head(o))
	if f.typ == TypeLoose {
		b.saved += SlotBytes - len(f.body)
	}
	b.append(f.typ, b.buf)
	b.frames = append(b.frames, nil)
}
