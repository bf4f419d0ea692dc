package scsi

func parseSync10(op *Op) bool { return op.parseSync(uint64(op.u32(2)), uint64(op.u16(7))) }
func parseSync16(op *Op) bool { return op.parseSync(op.u64(2), uint64(op.u32(10))) }

// parseSync checks the range, where a length of 0 means up to the end (SBC-3, section 5.25).
func (op *Op) parseSync(lba, blocks uint64) bool {
	op.Class = Other
	return op.place(lba, blocks)
}

// runSync makes all earlier writes stable, not only those in the range. It ignores the IMMED bit
// and always waits for the flush.
func runSync(op *Op, _ []byte) { op.flush() }

func parsePreFetch10(op *Op) bool { return op.place(uint64(op.u32(2)), uint64(op.u16(7))) }
func parsePreFetch16(op *Op) bool { return op.place(op.u64(2), uint64(op.u32(10))) }

// runPreFetch does nothing, because the unit has no cache of its own to fill. The status GOOD, as
// opposed to CONDITION MET, tells the initiator that the blocks were not cached (SBC-3, section
// 5.10).
func runPreFetch(*Op, []byte) {}

// Flushes reports whether a finished command has asked for stable storage: SYNCHRONIZE CACHE, or a
// write that bypasses the cache.
func (op *Op) Flushes() bool {
	if op.cmd == nil || op.Failed() {
		return false
	}
	return op.cdb[0] == opSyncCache10 || op.cdb[0] == opSyncCache16 || (op.Class == Write && op.writeThrough())
}
