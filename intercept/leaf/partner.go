package leaf

import (
	"bytes"
	"encoding/binary"
)

// MirroredFile is a TableFile of which the other gateway of a pair may have a copy.
type MirroredFile interface {
	// ReadInSync fills p from the partner's copy, after all earlier writes. It returns false unless
	// the pair is in sync, because an outdated sector has a valid checksum too.
	ReadInSync(p []byte, off int64) bool
	// Repair writes bytes that the caller has verified.
	Repair(p []byte, off int64) error
}

// takeFromPartnerLocked replaces each invalid sector in the page at file offset off with the
// partner's, if that is valid. It returns the partner's page, or nil.
func (t *Table) takeFromPartnerLocked(page []byte, off int64) []byte {
	theirs := make([]byte, pageBytes)
	if f, ok := t.file.(MirroredFile); !ok || !f.ReadInSync(theirs, off) {
		return nil
	}
	for at := int64(0); at < pageBytes; at += sectorBytes {
		if good := theirs[at:][:sectorBytes]; !validSectors(page[at:][:sectorBytes], t.id, off+at) && validSectors(good, t.id, off+at) {
			copy(page[at:], good)
		}
	}
	return theirs
}

// RepairFromPartner repairs the page that contains the file offset off. Where both copies have
// valid but different entries, the one that matches the result of hash is right. The blocks must
// not be written meanwhile.
func (t *Table) RepairFromPartner(off int64, hash Rebuilder) error {
	f, ok := t.file.(MirroredFile)
	if !ok {
		return nil
	}

	t.storing.Lock()
	defer t.storing.Unlock()

	off -= off % pageBytes
	was := make([]byte, pageBytes)
	if readPadded(t.file, was, off) != nil {
		clear(was)
	}

	page := bytes.Clone(was)
	theirs := t.takeFromPartnerLocked(page, off)
	group, place := (off/pageBytes-1)/(1+PageEntries), (off/pageBytes-1)%(1+PageEntries)
	switch {
	case theirs == nil:
	case off == 0:
		page = header{TableVersion, t.absent, t.stamped}.encode()
	case place > 0 && !bytes.Equal(page, theirs) && validSectors(page, t.id, off) && validSectors(theirs, t.id, off):
		leaves := make([]Leaf, PageEntries)
		if err := hash(leaves, (group*PageEntries+place-1)*PageEntries); err != nil {
			return err
		}
		for i, l := range leaves {
			if stored := binary.LittleEndian.Uint64(theirs[slotOffset(i):]); stored == storeOrBad(l) || stored == 0 && l == 0 && t.absent == DefaultZero {
				binary.LittleEndian.PutUint64(page[slotOffset(i):], stored)
			}
		}
		sealSectors(page, t.id, off)
	}

	if bytes.Equal(page, was) {
		return nil
	}

	t.changed = true
	defer t.invalidate(off, len(page))
	return f.Repair(page, off)
}
