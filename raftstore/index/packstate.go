package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
)

// PackState is what deduplication records about a store pack or an object.
type PackState struct {
	Cold          bool  // the pack is deduplicated and fully compressed
	ReferencesEnd int64 // length of the valid part of its reference file
	SavedBytes    int64 // sum of storepack.Reference.Bytes over all references that were made to it
}

// ReferencesEndUnknown is the recorded end of a reference file that must be written again. No file
// is that long, so it counts as damaged.
const ReferencesEndUnknown = math.MaxInt32

func packStateKey(no uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyPackState}, no) }

func (s PackState) encode() []byte {
	b := []byte{0}
	if s.Cold {
		b[0] = 1
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.ReferencesEnd)), uint64(s.SavedBytes))
}

func decodePackState(b []byte) (PackState, error) {
	d := fields{b: b}
	s := PackState{
		Cold:          d.below(2) == 1,
		ReferencesEnd: int64(d.below(math.MaxInt64)),
		SavedBytes:    int64(d.below(math.MaxInt64)),
	}
	if d.err == nil && len(d.b) > 0 {
		d.err = fmt.Errorf("%w: %d bytes after the state of a pack", ErrDamaged, len(d.b))
	}
	return s, d.err
}

// State returns the state of a pack, which is zero until the first UpdateState.
func (p *Packs) State(no uint32) (PackState, error) {
	v, err := p.kv.get(packStateKey(no))
	if errors.Is(err, pebble.ErrNotFound) {
		return PackState{}, nil
	}
	if err != nil {
		return PackState{}, fmt.Errorf("snapshot index: %w", err)
	}
	return decodePackState(v)
}

// UpdateState registers a pack and changes its state atomically. The change becomes durable no
// later than any commit that follows. The caller keeps the pack from being deleted.
func (p *Packs) UpdateState(no uint32, change func(*PackState)) error {
	p.stateMu.Lock()
	defer p.stateMu.Unlock()
	s, err := p.State(no)
	if err != nil {
		return err
	}
	if err := p.Register(no); err != nil {
		return err
	}
	change(&s)
	if err := p.kv.db.Set(packStateKey(no), s.encode(), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// Examined returns the number up to which the local packs have been examined for deduplication.
func (p *Packs) Examined() (uint32, error) { return p.kv.getPackNumber([]byte{keyExamined}) }

// SetExamined sets the result of Examined. It is durable after Sync.
func (p *Packs) SetExamined(no uint32) error {
	if err := p.kv.db.Set([]byte{keyExamined}, binary.LittleEndian.AppendUint32(nil, no), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// Inherited returns the number of the last pack from before the node had a bucket. The first call
// with hasBucket records last as that number, and a call without it removes the record.
func (p *Packs) Inherited(hasBucket bool, last uint32) (uint32, error) {
	key := []byte{keyInherited}
	_, err := p.kv.get(key)
	switch recorded := !errors.Is(err, pebble.ErrNotFound); {
	case recorded == hasBucket:
		return p.kv.getPackNumber(key)
	case hasBucket:
		return last, p.kv.db.Set(key, binary.LittleEndian.AppendUint32(nil, last), pebble.NoSync)
	}
	return 0, p.kv.db.Delete(key, pebble.NoSync)
}

func restoredKey(no uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyRestored}, no) }

// SetNotesRestored records that the notes of a damaged pack were written again when it had the
// given number of intact frames.
func (p *Packs) SetNotesRestored(no, intact uint32) error {
	if err := p.kv.db.Set(restoredKey(no), binary.LittleEndian.AppendUint32(nil, intact), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// NotesRestored reports whether the last call of SetNotesRestored for the pack is known to have had
// the same arguments.
func (p *Packs) NotesRestored(no, intact uint32) bool {
	v, err := p.kv.get(restoredKey(no))
	return err == nil && len(v) == 4 && binary.LittleEndian.Uint32(v) == intact
}
