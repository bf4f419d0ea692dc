package ext4

import (
	"encoding/binary"

	"github.com/weirstor/weir/target/crc32c"
)

// The journal's checksums (fs/jbd2/recovery.c). Version 1 has one for each transaction. Versions 2
// and 3 have one for each block: a CRC-32C that starts with the journal's UUID and omits the final
// inversion.
//
// Data blocks are verified only if commits are asynchronous. Otherwise the commit block proves that
// they were written, and reading them would transfer the whole journal.

// commitSum is the offset of the checksum in a commit block.
const commitSum = 16

func (j *journal) async() bool { return j.incompat&jbdIncompatAsync != 0 }

func (j *journal) hasBlockSums() bool { return j.incompat&(jbdIncompatCsumV2|jbdIncompatCsumV3) != 0 }

func (j *journal) checksTransactionSums() bool { return j.async() && j.compat&jbdCompatChecksum != 0 }

// blockMatches verifies a block that stores its own checksum at b[field:].
func (j *journal) blockMatches(b []byte, field int) bool {
	sum := crc32c.Update(crc32c.Update(j.seed, b[:field]), make([]byte, 4))
	return !j.hasBlockSums() || ^crc32c.Update(sum, b[field+4:]) == be32(b, field)
}

// tailMatches verifies a descriptor or revoke block.
func (j *journal) tailMatches(b []byte) bool { return j.blockMatches(b, len(b)-4) }

// commitMatches verifies the commit block of t.
func (j *journal) commitMatches(t *transaction, b []byte) bool {
	if unused := b[12] == 0 && be32(b, commitSum) == 0; j.checksTransactionSums() && !unused {
		return be32(b, commitSum) == t.sum
	}
	return j.blockMatches(b, commitSum)
}

func (j *journal) checkDescriptor(t *transaction, b []byte) {
	t.invalid = t.invalid || !j.tailMatches(b)
	if j.checksTransactionSums() {
		t.sum = crc32BE(t.sum, b)
	}
}

// checkData verifies journal block n, whose tag has the checksum want.
func (j *journal) checkData(t *transaction, n uint64, want uint32) error {
	if !j.async() {
		return nil
	}

	b, err := j.read(n)
	switch {
	case err != nil:
		return err
	case j.hasBlockSums():
		sum := ^crc32c.Update(crc32c.Update(j.seed, binary.BigEndian.AppendUint32(nil, t.sequence)), b)
		if j.incompat&jbdIncompatCsumV3 == 0 {
			sum &= 0xffff
		}
		t.invalid = t.invalid || sum != want
	case j.checksTransactionSums():
		t.sum = crc32BE(t.sum, b)
	}

	return nil
}

// crc32BE is the CRC-32 that takes the most significant bit first, which hash/crc32 does not offer.
func crc32BE(sum uint32, b []byte) uint32 {
	for _, c := range b {
		sum = sum<<8 ^ crc32BETable[byte(sum>>24)^c]
	}
	return sum
}

var crc32BETable = func() (table [256]uint32) {
	const polynomial = 0x04c11db7
	for i := range table {
		sum := uint32(i) << 24
		for range 8 {
			sum = sum<<1 ^ sum>>31*polynomial
		}
		table[i] = sum
	}
	return table
}()
