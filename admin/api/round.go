package api

import (
	"encoding/binary"
	"time"
)

// Limits of the calls of a round, in bytes.
const (
	RoundChunkBytes = 64 << 10  // covered by one hash
	RoundWriteMax   = 4 << 20   // of one write
	RoundHashesMax  = 256 << 20 // covered by one request for hashes
)

// RoundProtocol is the revision of the protocol that has checks, pauses, RoundBegin.Allocated and
// RoundSeal.ShutOff.
const RoundProtocol = 1

// RoundProtocolUnbootable is the revision that adds MachineDefinition.Unbootable.
const RoundProtocolUnbootable = 2

// RoundProtocolUncopied is the revision that adds ProtectorReport.Uncopied.
const RoundProtocolUncopied = 3

// RoundBegin is the request to begin a round.
type RoundBegin struct {
	Identity string       `json:"identity" doc:"identifies the source machine, for example by its UUID; rounds of any other machine are refused"`
	Disks    []SourceDisk `json:"disks" doc:"all disks of the machine; volumes are created and grown to match"`
	Request  string       `json:"request,omitempty" doc:"the request in the orders that the protector had received before it began the round"`
	Lease    float64      `json:"lease_seconds,omitempty" doc:"the round is aborted if none of its calls arrives for this long; 30 when absent"`

	Allocated int64 `json:"allocated_bytes,omitempty" doc:"data on all disks, if known; a first copy that does not fit is refused"`
}

// Round is an open round. No recovery point contains any of its writes until it is sealed.
type Round struct {
	ID    string      `json:"id" doc:"16 hexadecimal digits; once the round is sealed, later rounds name it as since"`
	Disks []RoundDisk `json:"disks" doc:"in the order of the request"`

	Checks []RoundCheck `json:"checks,omitempty" doc:"one for each disk, in the same order"`

	MaySkip bool `json:"may_skip,omitempty" doc:"if no disk has changed, the round may be sealed as skipped"`

	HashKey []byte `json:"hash_key,omitempty" doc:"32 random bytes, with which the round's keyed chunk hashes are computed"`
}

// RoundCheck says what a round must read of one disk besides its changes. All ranges consist of
// whole chunks.
type RoundCheck struct {
	Range Range   `json:"range" doc:"to be compared with the source; it may be empty"`
	Lost  []Range `json:"lost,omitempty" doc:"the gateway cannot read these ranges, so they must be sent again"`

	Background bool `json:"background,omitempty" doc:"check only as much of the range as delays no recovery point"`
}

// RoundChecked says how much of the copy a round has found equal to the source.
type RoundChecked struct {
	Bytes []int64 `json:"bytes" doc:"for each disk, counted from the start of its check; the disk's size if all of it was compared"`
}

// RoundDifference lists chunks that differ from the source, although no change of them was tracked.
type RoundDifference struct {
	Disk   string  `json:"disk"`
	Chunks []Range `json:"chunks"`
}

// RoundDisk says what a round must send for one disk.
type RoundDisk struct {
	SourceDisk
	Since  string `json:"since,omitempty" doc:"it is enough to send every range that has changed since this sealed round; when absent, the whole disk must be compared"`
	Reason string `json:"reason,omitempty" doc:"why since is absent"`
}

// RoundHashes holds one hash for each chunk of 64 KiB of a range of a disk's copy.
type RoundHashes struct {
	Hashes []byte `json:"hashes" doc:"eight little-endian bytes for each chunk; 0 means all zeroes, and trailing zero hashes are left out"`
}

// EncodeRoundHashes returns the reply that holds hashes.
func EncodeRoundHashes(hashes []uint64) RoundHashes {
	for len(hashes) > 0 && hashes[len(hashes)-1] == 0 {
		hashes = hashes[:len(hashes)-1]
	}
	b := make([]byte, 0, 8*len(hashes))
	for _, h := range hashes {
		b = binary.LittleEndian.AppendUint64(b, h)
	}
	return RoundHashes{Hashes: b}
}

// Decode returns the hashes of the given number of chunks.
func (h RoundHashes) Decode(chunks int64) []uint64 {
	out := make([]uint64, chunks)
	for i := range min(len(out), len(h.Hashes)/8) {
		out[i] = binary.LittleEndian.Uint64(h.Hashes[8*i:])
	}
	return out
}

// RoundSeal is the request to make a round a recovery point.
type RoundSeal struct {
	Age         float64 `json:"age_seconds,omitempty" doc:"time since the moment that the disks show"`
	Application bool    `json:"application_consistent,omitempty" doc:"the file systems were frozen, or the machine was stopped"`
	Compare     string  `json:"compare,omitempty" doc:"why whole disks were read"`

	Machine *MachineDefinition `json:"machine,omitempty" doc:"at that moment; absent: unchanged"`
	Checked *RoundChecked      `json:"checked,omitempty" doc:"absent: nothing was checked"`
	ShutOff bool               `json:"shut_off,omitempty" doc:"the machine is off"`
	Doubt   string             `json:"doubt,omitempty" doc:"why the machine may have newer data elsewhere; the round then serves no snapshot and no cutover"`
	Skipped bool               `json:"skipped,omitempty" doc:"change tracking shows that no disk has changed, so nothing was read, and each disk keeps its since"`
}

// RoundAbort is the request to end a round without a recovery point.
type RoundAbort struct {
	Reason     string           `json:"reason,omitempty"`
	Difference *RoundDifference `json:"difference,omitempty" doc:"found by a check; the next round must follow at once, and repairs the copy"`
}

// RoundProgress is the progress of an open round.
type RoundProgress struct {
	ID      string    `json:"id"`
	Began   time.Time `json:"began"`
	Done    int64     `json:"done_bytes" doc:"read at the source"`
	Total   int64     `json:"total_bytes" doc:"bytes to read; 0 while unknown"`
	Written int64     `json:"written_bytes" doc:"sent to the gateway"`
	Compare string    `json:"compare,omitempty" doc:"why whole disks are read"`

	Left float64 `json:"left_seconds,omitempty" doc:"estimated time until everything is read; absent while unknown"`
}

// SealedRound describes a sealed round.
type SealedRound struct {
	ID          string    `json:"id"`
	Moment      time.Time `json:"moment" doc:"the time at which the disks had this content"`
	End         uint64    `json:"end" doc:"sequence number at which it ends"`
	Seconds     float64   `json:"seconds" doc:"time from the start of the round until it was sealed"`
	Written     int64     `json:"written_bytes"`
	Application bool      `json:"application_consistent,omitempty"`
	Compare     string    `json:"compare,omitempty" doc:"why whole disks were read"`
}

// RoundDiskName names one disk in one round.
type RoundDiskName struct {
	Machine, Round, Disk string

	Check bool // the call belongs to a check, which leads to no write
	Keyed bool // the call asks for hashes with Round.HashKey
}
