package scsi

// flatZero is LUN 0 in flat space addressing; peripheral device addressing has all zeroes (SAM-5,
// section 4.7.7).
const flatZero = 0x4000 << 48

// access determines which reservations held by other nexuses conflict with a command (SPC-4, table
// 66; SBC-3, table 16).
type access uint8

const (
	accessFree  access = iota // never conflicts
	accessReady               // conflicts with RESERVE(6)
	accessRead                // also conflicts with Exclusive Access
	accessWrite               // also conflicts with Write Exclusive; refused on a write-protected unit
	accessAdmin               // conflicts like accessWrite, but is allowed on a write-protected unit
)

// Begin parses and validates a command. lun is the LUN field as received. cdb must have at least 16
// bytes, even for a shorter command. If Begin returns false, the command is already complete, and
// Status, Sense and In are set. If it returns true, the transport must receive OutLen bytes of
// data-out and call Run.
func (n *Nexus) Begin(op *Op, lun uint64, cdb []byte) bool {
	op.reset(n, cdb)
	op.cmd = lookup(n.unit, cdb)
	if lun != 0 && lun != flatZero {
		return op.beginUnknownLUN()
	}
	if !n.reportAttention(op) {
		return false
	}
	if op.cmd == nil {
		return op.unknown()
	}
	if !op.cmd.unaware && !n.admit(op) {
		return false
	}
	if op.cdb[op.cmd.length-1]&0x04 != 0 { // NACA (SAM-5, section 5.2)
		return op.badField(op.cmd.length - 1)
	}
	return op.parse()
}

// reportAttention fails op with the oldest pending unit attention, unless the command is exempt
// (SPC-4, section 5.14). It returns true if the command may proceed.
func (n *Nexus) reportAttention(op *Op) bool {
	if n.size.Load() != n.unit.dev.Size() {
		n.noticeSize()
	}
	if n.waiting.Load() == 0 || (op.cmd != nil && op.cmd.unaware) {
		return true
	}
	if c, ok := n.takeAttention(); ok {
		return op.fail(c)
	}
	return true
}

// admit checks that the unit is current, that no reservation blocks op, and that a medium is
// present if op needs one.
func (n *Nexus) admit(op *Op) bool {
	u := n.unit
	if u.outdated() {
		return op.fail(NotReadyManual)
	}
	if u.gate.Load() == 0 {
		return true
	}

	u.mu.Lock()
	defer u.mu.Unlock()

	a := op.cmd.access
	if a != accessFree && u.mu.reserver != nil && u.mu.reserver != n {
		op.Status = ReservationConflict
		return false
	}

	if u.mu.pr.conflicts(n.port, a) {
		op.Status = ReservationConflict
		return false
	}

	if u.mu.ejected && op.cmd.medium {
		return op.fail(MediumNotPresent)
	}
	return true
}

func (op *Op) parse() bool {
	if op.cmd.parse != nil && !op.cmd.parse(op) {
		return false
	}
	if op.Status != Good || op.cmd.run == nil {
		return false
	}
	if op.cmd.access == accessWrite {
		return op.writable()
	}
	return true
}

// writable fails op if the device or the nexus is read-only, or if software write protection (SWP)
// is on.
func (op *Op) writable() bool {
	u := op.nexus.unit
	if u.dev.ReadOnly() || op.nexus.reader {
		return op.fail(WriteProtected)
	}
	if u.gate.Load()&gateProtect != 0 {
		return op.fail(SoftwareWriteProtected)
	}

	if !op.nexus.claimWrite() {
		op.Status = ReservationConflict
		return false
	}

	return true
}

// unknown fails a CDB that is not in the table. An unknown service action is reported as an invalid
// field (SPC-4, section 4.2.5.2).
func (op *Op) unknown() bool {
	if len(table[op.cdb[0]].actions) > 0 {
		return op.badField(1)
	}
	return op.fail(InvalidOpcode)
}

// beginUnknownLUN handles a command for a LUN that does not exist (SPC-4, sections 6.6.1 and 6.33).
func (op *Op) beginUnknownLUN() bool {
	if op.cmd == nil {
		return op.fail(LUNotSupported)
	}

	switch op.cmd.opcode {
	case opReportLUNs:
		return op.parse()
	case opInquiry:
		if !op.cmd.parse(op) {
			return false
		}
		op.reply([]byte{0x7f, 0, 6, 2, 31, 35: 0})
		return false
	case opRequestSense:
		op.alloc = int(op.cdb[4])
		op.reply(Sense{Code: LUNotSupported}.Append(nil, op.cdb[1]&1 != 0))
		return false
	}

	return op.fail(LUNotSupported)
}
