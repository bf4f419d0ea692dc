package storepack

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// TypeCatalogue is the last frame of an object: a Catalogue.
const TypeCatalogue = 5

const (
	catalogueVersion           = 1
	catalogueVersionReferences = 2  // written only if there are references
	catalogueFixed             = 33 // version, group, nonce
)

// Limits on one object, which bound the memory needed to build it.
const (
	ObjectFramesMax  = 512     // frames of blocks
	objectFramesFull = 6 << 20 // bytes of frames at which an object is closed
)

// Object is a store pack in the bucket that all nodes of a cluster share.
type Object struct {
	Pack      uint32 // its number, with Shared set
	ID        pack.ID
	Size      uint32 // bytes
	Catalogue uint32 // offset of the frame with the Catalogue
	Newest    uint64 // number of the newest point whose changes the object contains
}

// Shared is the bit in a pack number that distinguishes an object in the bucket from a local pack.
const Shared = 1 << 31

// IsShared reports whether no is the number of an object in the bucket.
func IsShared(no uint32) bool { return no&Shared != 0 }

// Catalogue lists the contents of an object, so that nodes can find its blocks without reading
// them. The frames of an object identify a volume by its position in Volumes, not by its number in
// a node's index.
type Catalogue struct {
	Group   ident.GroupID
	Nonce   Nonce // random, so that objects with the same content have different IDs
	Volumes []ident.VolumeID
	Frames  []FrameAt // in order of At

	// References point to frames of older objects of the group, or with the pack number 0 to
	// Frames.
	References References
}

// Contents returns the frames and the references of the object no, all in the form of references.
func (c *Catalogue) Contents(no uint32) References {
	inOrder := make([]uint8, FrameBlocksMax)
	for i := range inOrder {
		inOrder[i] = uint8(i)
	}

	var all References
	for _, f := range c.Frames {
		all = append(all, Reference{
			Ref:       Ref{Pack: no, At: f.At, Len: f.Len},
			Head:      f.Head,
			Positions: inOrder[:len(f.Blocks)],
			Bytes:     f.Len,
		})
	}

	for _, r := range c.References {
		r.Ref.Pack = cmp.Or(r.Ref.Pack, no)
		all = append(all, r)
	}

	return all
}

// FrameAt is one frame of an object: its head, and where it is.
type FrameAt struct {
	At, Len uint32
	Head
}

// Full reports whether the Builder has enough frames for an object, and should be emptied before
// more are added.
func (b *Builder) Full() bool {
	return len(b.out) >= objectFramesFull || len(b.refs) >= ObjectFramesMax-1
}

// ObjectFrames returns the locations that the added frames get in an object. Their pack number is
// 0.
func (b *Builder) ObjectFrames() []Ref {
	b.cut()
	refs := make([]Ref, len(b.refs))
	for i, r := range b.refs {
		refs[i] = Ref{At: pack.HeaderBytes + r.At, Len: r.Len}
	}
	return refs
}

// Object returns the added frames as an object, with the offset of its catalogue, and resets b. The
// volumes passed to Start must be positions in c.Volumes. Object fills in c.Frames. If Encrypter is
// set, the catalogue is encrypted too, and Bound must have been c.Nonce since the first frame.
func (b *Builder) Object(c *Catalogue) (content []byte, catalogue uint32, err error) {
	b.cut()
	content = append(pack.AppendHeader(nil, pack.Store), b.out...)
	c.Frames = make([]FrameAt, len(b.refs))

	for i, r := range b.ObjectFrames() {
		c.Frames[i] = FrameAt{At: r.At, Len: r.Len, Head: b.frames[i].Head}
	}

	b.Reset()
	catalogue = uint32(len(content))
	payload := c.append(nil)
	if len(content)+pack.FrameHeadBytes+encryptedHead+keys.Overhead+len(payload) > pack.MaxBytes {
		return nil, 0, fmt.Errorf("object of %d bytes with a catalogue of %d: %w", len(content), len(payload), pack.ErrFull)
	}
	if b.Encrypter != nil {
		return encryptBound(b.Encrypter, content, 0, TypeCatalogue, Nonce{}, payload, nil), catalogue, nil
	}
	return pack.AppendFrame(content, TypeCatalogue, payload), catalogue, nil
}

func (c *Catalogue) append(b []byte) []byte {
	version := byte(catalogueVersion)
	if len(c.References) > 0 {
		version = catalogueVersionReferences
	}

	b = append(b, version)
	b = append(b, c.Group.UUID[:]...)
	b = append(b, c.Nonce[:]...)
	b = binary.AppendUvarint(b, uint64(len(c.Volumes)))
	for _, v := range c.Volumes {
		b = append(b, v.UUID[:]...)
	}

	b = binary.AppendUvarint(b, uint64(len(c.Frames)))
	at := uint32(pack.HeaderBytes)
	for i := range c.Frames {
		f := &c.Frames[i]
		b = binary.AppendUvarint(b, uint64(f.At-at))
		b = binary.AppendUvarint(b, uint64(f.Len))
		b = f.Head.append(b)
		at = f.At + f.Len
	}

	for i := range c.References {
		b = c.References[i].append(b)
	}

	return b
}

// ParseCatalogue decodes an object's catalogue. b holds the bytes from the catalogue's offset at to
// the end of the object. o decrypts an encrypted catalogue and may be nil. ParseCatalogue returns
// ErrDamaged, or o's error if the key is unavailable.
func ParseCatalogue(b []byte, at uint32, o Opener) (*Catalogue, error) {
	fr, err := pack.ParseFrame(b, at)
	if err != nil {
		return nil, fmt.Errorf("%w: catalogue: %w", ErrDamaged, err)
	}

	typ, payload, err := openBound(o, fr, at, func() (Nonce, error) { return Nonce{}, ErrFrame })
	if err := opened("catalogue", err); err != nil {
		return nil, err
	}
	if typ != TypeCatalogue || pack.FrameHeadBytes+len(fr.Payload) != len(b) {
		return nil, fmt.Errorf("%w: frame of type %d and %d bytes at %d is not a catalogue of %d", ErrDamaged, typ, len(fr.Payload), at, len(b))
	}
	return decodeCatalogue(payload, at)
}

// decodeCatalogue reads what append wrote. Frames must lie below end.
func decodeCatalogue(b []byte, end uint32) (*Catalogue, error) {
	if len(b) < catalogueFixed {
		return nil, fmt.Errorf("%w: catalogue of %d bytes", ErrFrame, len(b))
	}

	version := b[0]
	if version != catalogueVersion && version != catalogueVersionReferences {
		return nil, unsupported("catalogue %d, this build reads up to %d", version, catalogueVersionReferences)
	}

	c := &Catalogue{}
	copy(c.Group.UUID[:], b[1:])
	copy(c.Nonce[:], b[17:])

	b = b[catalogueFixed:]
	n, k := binary.Uvarint(b)
	if k <= 0 || n > uint64(len(b)-k)/16 {
		return nil, fmt.Errorf("%w: catalogue with %d volumes", ErrFrame, n)
	}

	b = b[k:]
	for range n {
		c.Volumes = append(c.Volumes, ident.VolumeID{UUID: ident.UUID(b[:16])})
		b = b[16:]
	}

	n, k = binary.Uvarint(b)
	if k <= 0 || n > ObjectFramesMax {
		return nil, fmt.Errorf("%w: catalogue with %d frames, at most %d", ErrFrame, n, ObjectFramesMax)
	}

	b = b[k:]
	at := uint32(pack.HeaderBytes)
	for i := range n {
		var f FrameAt
		var err error
		if b, err = f.parse(b, at, end); err != nil {
			return nil, fmt.Errorf("frame %d of a catalogue: %w", i, err)
		}
		if f.HasDeltas() {
			return nil, errDeltas
		}
		if int(f.Volume) >= len(c.Volumes) {
			return nil, fmt.Errorf("%w: frame %d of a catalogue is of volume %d of %d", ErrFrame, i, f.Volume, len(c.Volumes))
		}

		at = f.At + f.Len
		c.Frames = append(c.Frames, f)
	}

	if (len(b) > 0) != (version == catalogueVersionReferences) {
		return nil, fmt.Errorf("%w: %d bytes after the frames of a catalogue of version %d", ErrFrame, len(b), version)
	}
	if err := c.parseReferences(b); err != nil {
		return nil, fmt.Errorf("reference %d of a catalogue: %w", len(c.References), err)
	}
	return c, nil
}

func (c *Catalogue) parseReferences(b []byte) (err error) {
	for len(b) > 0 {
		var r Reference
		if b, err = r.parse(b); err != nil {
			return err
		}
		if int(r.Head.Volume) >= len(c.Volumes) || r.Ref.Pack != 0 && !IsShared(r.Ref.Pack) {
			return fmt.Errorf("%w: volume %d of %d, pack %d", ErrFrame, r.Head.Volume, len(c.Volumes), r.Ref.Pack)
		}
		c.References = append(c.References, r)
	}
	return nil
}

// parse decodes one frame's location and head from b and returns the rest. The frame must lie
// between at and end.
func (p *FrameAt) parse(b []byte, at, end uint32) ([]byte, error) {
	gap, k := binary.Uvarint(b)
	if k <= 0 {
		return nil, fmt.Errorf("%w: place is truncated", ErrFrame)
	}
	n, m := binary.Uvarint(b[k:])
	if m <= 0 || gap > uint64(end-at) || n < pack.FrameHeadBytes || n > uint64(end-at)-gap {
		return nil, fmt.Errorf("%w: %d bytes, %d after %d, of %d", ErrFrame, n, gap, at, end)
	}
	p.At, p.Len = at+uint32(gap), uint32(n)
	return p.Head.parseLocal(b[k+m:])
}

// checkLeaves compares the content of a frame with the leaves that it names.
func checkLeaves(f *Frame, leafKeys *LeafKeys) error {
	if f.HasDeltas() {
		return errDeltas
	}
	for i := range f.Blocks {
		if want := f.Blocks[i].Leaf; !leafKeys.Verify(f.Block(i), want) {
			return fmt.Errorf("%w: block %d of the frame does not have leaf %016x", ErrFrame, i, uint64(want))
		}
	}
	return nil
}
