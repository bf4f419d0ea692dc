package scsi

import (
	"bytes"
	"encoding/binary"
	"math"
	"sync/atomic"
)

// Mode pages (SPC-4, section 7.5; SBC-3, section 6.5).
const (
	pageErrorRecovery = 0x01
	pageDisconnect    = 0x02
	pageCaching       = 0x08
	pageControl       = 0x0a
	pageExceptions    = 0x1c
	pageAll           = 0x3f
)

// Values of PC in MODE SENSE (SPC-4, section 6.11.1).
const (
	valuesCurrent = iota
	valuesChangeable
	valuesDefault
	valuesSaved
)

// modeState holds the settings that MODE SELECT can change. They are atomic so that the hot path
// can read them without a lock.
type modeState struct {
	cache   atomic.Bool // WCE: a write is stable only after SYNCHRONIZE CACHE
	protect atomic.Bool // SWP: the unit is write-protected
	dSense  atomic.Bool // D_SENSE: sense data in descriptor format
}

// reset restores the defaults after a unit reset. The write cache setting is preserved; see
// keptModes.
func (m *modeState) reset() {
	m.protect.Store(false)
	m.dSense.Store(false)
}

// modePage returns the current, changeable or default values of a mode page, or nil if there is no
// such page.
func (u *Unit) modePage(page byte, values int) []byte {
	bit := func(current *atomic.Bool, def bool, mask byte) byte {
		if values == valuesChangeable || values == valuesDefault && def || values == valuesCurrent && current.Load() {
			return mask
		}
		return 0
	}

	changeable := values == valuesChangeable
	var b []byte
	switch page {
	case pageErrorRecovery:
		b = []byte{page, 10, 11: 0}
		if !changeable {
			b[2] = 0x80 // AWRE
		}
	case pageDisconnect:
		b = []byte{page, 14, 15: 0}
	case pageCaching:
		b = []byte{page, 18, bit(&u.modes.cache, true, 0x04), 19: 0}
	case pageControl:
		b = []byte{page, 10, bit(&u.modes.dSense, false, 0x04), 0, bit(&u.modes.protect, false, 0x08), 11: 0}
		if !changeable {
			b[3] = 0x10             // unrestricted reordering: commands run at the same time
			b[8], b[9] = 0xff, 0xff // busy timeout: unlimited
			b[2] |= 0x02            // GLTSD
			b[5] &^= 0x40           // TAS off: commands aborted by another nexus end without a status
			binary.BigEndian.PutUint16(b[10:], 0)
		}
	case pageExceptions:
		b = []byte{page, 10, 11: 0}
	}

	return b
}

var modePages = []byte{pageErrorRecovery, pageDisconnect, pageCaching, pageControl, pageExceptions}

// pages returns the mode pages that page and subpage select, or false if they are invalid.
func (op *Op) pages(page, subpage byte, values int) ([]byte, bool) {
	u := op.nexus.unit
	if page == pageAll {
		if subpage != 0 && subpage != 0xff {
			return nil, false
		}
		var all []byte
		for _, p := range modePages {
			all = append(all, u.modePage(p, values)...)
		}
		return all, true
	}

	if subpage != 0 && subpage != 0xff {
		return nil, false
	}

	b := u.modePage(page, values)
	return b, b != nil
}

func parseModeSense6(op *Op) bool {
	op.alloc = int(op.cdb[4])
	return op.modeValues()
}

func parseModeSense10(op *Op) bool {
	op.alloc = int(op.u16(7))
	return op.modeValues()
}

func (op *Op) modeValues() bool {
	if op.cdb[2]>>6 == valuesSaved {
		return op.fail(SavingNotSupported)
	}
	return true
}

// deviceSpecific returns the device-specific parameter byte, with the WP and DPOFUA bits (SBC-3,
// section 6.5.1).
func (n *Nexus) deviceSpecific() byte {
	b, u := byte(0x10), n.unit
	if n.WriteProtected() || u.modes.protect.Load() {
		b |= 0x80
	}
	return b
}

// blockDescriptor is a short or long LBA mode parameter block descriptor (SBC-3, section 6.5.2).
func (u *Unit) blockDescriptor(long bool) []byte {
	blocks := u.lastLBA() + 1
	if long {
		b := make([]byte, 16)
		binary.BigEndian.PutUint64(b, blocks)
		binary.BigEndian.PutUint32(b[12:], uint32(u.blockSize))
		return b
	}
	b := make([]byte, 8)
	binary.BigEndian.PutUint32(b, uint32(min(blocks, math.MaxUint32)))
	binary.BigEndian.PutUint32(b[4:], uint32(u.blockSize))
	return b
}

func runModeSense6(op *Op, _ []byte) {
	u := op.nexus.unit
	pages, ok := op.pages(op.cdb[2]&0x3f, op.cdb[3], int(op.cdb[2]>>6))
	if !ok {
		op.badField(2)
		return
	}

	b := []byte{0, 0, op.nexus.deviceSpecific(), 0}
	if op.cdb[1]&0x08 == 0 { // DBD
		b[3] = 8
		b = append(b, u.blockDescriptor(false)...)
	}

	b = append(b, pages...)
	b[0] = byte(len(b) - 1)
	op.reply(b)
}

func runModeSense10(op *Op, _ []byte) {
	u := op.nexus.unit
	pages, ok := op.pages(op.cdb[2]&0x3f, op.cdb[3], int(op.cdb[2]>>6))
	if !ok {
		op.badField(2)
		return
	}

	b := []byte{0, 0, 0, op.nexus.deviceSpecific(), 0, 0, 0, 0}
	if op.cdb[1]&0x08 == 0 {
		long := op.cdb[1]&0x10 != 0 // LLBAA
		if long {
			b[4] = 0x01
		}
		d := u.blockDescriptor(long)
		b[7] = byte(len(d))
		b = append(b, d...)
	}

	b = append(b, pages...)
	binary.BigEndian.PutUint16(b, uint16(len(b)-2))
	op.reply(b)
}

func parseModeSelect6(op *Op) bool  { return op.modeList(int(op.cdb[4])) }
func parseModeSelect10(op *Op) bool { return op.modeList(int(op.u16(7))) }

// modeList validates the PF and SP bits of MODE SELECT: pages must be in the standard format, and
// saving them is not supported (SPC-4, section 6.9).
func (op *Op) modeList(n int) bool {
	if op.cdb[1]&0x10 == 0 || op.cdb[1]&0x01 != 0 {
		return op.badField(1)
	}
	op.Class, op.OutLen = Other, n
	return true
}

func runModeSelect6(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}
	if len(out) < 4 {
		op.fail(ParameterListLength)
		return
	}
	op.selectPages(out, 4, int(out[3]), 8)
}

func runModeSelect10(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}

	if len(out) < 8 {
		op.fail(ParameterListLength)
		return
	}

	descriptor := 8
	if out[4]&1 != 0 {
		descriptor = 16
	}

	op.selectPages(out, 8, int(binary.BigEndian.Uint16(out[6:])), descriptor)
}

// selectPages validates the whole parameter list before it applies any page (SPC-4, section 6.9.1).
// A block descriptor must equal the one that MODE SENSE returns, because the format of the medium
// cannot change.
func (op *Op) selectPages(list []byte, at, descLen, descSize int) {
	u := op.nexus.unit
	if at+descLen > len(list) {
		op.fail(ParameterListLength)
		return
	}

	if descLen != 0 && (descLen != descSize || !bytes.Equal(list[at:at+descLen], u.blockDescriptor(descSize == 16))) {
		op.badParam(InvalidFieldInParams, at)
		return
	}

	first := at + descLen
	for at = first; at < len(list); {
		n := op.checkPage(list, at)
		if n == 0 {
			return
		}
		at += n
	}

	if first == len(list) {
		return
	}

	cached := u.modes.cache.Load()
	if err := u.applyPages(op.nexus, list[first:]); err != nil {
		op.fail(InternalTargetFailure)
		return
	}

	if cached && !u.modes.cache.Load() {
		op.flush() // with the cache off, every acknowledged write must be stable
	}
}

func (u *Unit) applyPages(by *Nexus, list []byte) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.keepModesLocked(list); err != nil {
		return err
	}
	for ; len(list) > 0; list = list[2+int(list[1]):] {
		u.applyPage(list)
	}
	u.setGateLocked()
	u.othersLocked(by, ModeParametersChanged)
	return nil
}

// checkPage verifies that the page at list[at:] modifies only changeable bits. It returns the
// length of the page, or fails op and returns 0.
func (op *Op) checkPage(list []byte, at int) int {
	u := op.nexus.unit
	if len(list)-at < 2 || len(list)-at < 2+int(list[at+1]) {
		op.fail(ParameterListLength)
		return 0
	}

	n := 2 + int(list[at+1])
	current := u.modePage(list[at]&0x3f, valuesCurrent)
	mask := u.modePage(list[at]&0x3f, valuesChangeable)

	if current == nil || len(current) != n || list[at]&0x40 != 0 {
		op.badParam(InvalidFieldInParams, at)
		return 0
	}

	for i := 2; i < n; i++ {
		if (list[at+i]^current[i])&^mask[i] != 0 {
			op.badParam(InvalidFieldInParams, at+i)
			return 0
		}
	}

	return n
}

func (u *Unit) applyPage(p []byte) {
	switch p[0] & 0x3f {
	case pageCaching:
		u.modes.cache.Store(p[2]&0x04 != 0)
	case pageControl:
		u.modes.dSense.Store(p[2]&0x04 != 0)
		u.modes.protect.Store(p[4]&0x08 != 0)
	}
}
