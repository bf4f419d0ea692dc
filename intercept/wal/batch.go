package wal

import "github.com/weirstor/weir/intercept/ident"

// Batch is a set of records that are appended to the log together. It can be reused after Complete.
// It is not safe for concurrent use.
type Batch struct {
	// Records are the records to append. The caller sets them, and Reserve fills in Seq, Synced and
	// Pos. The caller owns the payloads and must not modify them until Complete has returned.
	Records []Record
	// Control marks a batch that may use the space reserved for control records in a full log.
	Control bool
	// Frees marks a batch whose records only discard data. It may use half of the reserved space,
	// because it frees space.
	Frees bool
	// OnReserve, if not nil, runs under the log's lock when the batch gets its place in the order.
	// Its effects therefore apply to every later record and to no earlier one. It must be short and
	// must not call the log. A non-nil result becomes the context of all later batches.
	OnReserve func(b *Batch) (context any)
	// Turn is the batch's position in the writer queue, if there is a queue. With a nil Turn the
	// batch goes to the end. If More is set, the position is kept for the next Reserve.
	Turn *Turn
	More bool

	// Context is the log's context at the moment of Reserve.
	Context any
	// Since counts the records reserved since Context was set, including this batch.
	Since Usage
	// End is the earliest position at which the next record can begin.
	End Pos

	seg     *segment
	off     int64 // offset in seg
	zeroTo  int64 // see Log.zeroToLocked
	ticket  uint64
	need    int64    // bytes of log space that the records need
	own     Turn     // used when Turn is nil
	closing *segment // previous segment, if this batch has to write its end record
	endRec  Record
	endOff  int64

	prefix []byte   // headers and checksums of all records
	bufs   [][]byte // buffers for the vectored write
	wake   chan struct{}
}

// First returns the lowest sequence number in the batch, and Last returns the highest.
func (b *Batch) First() ident.Seq { return b.Records[0].Seq }
func (b *Batch) Last() ident.Seq  { return b.Records[len(b.Records)-1].Seq }

// Bytes returns the log space that the records of the batch occupy.
func (b *Batch) Bytes() int64 {
	var n int64
	for i := range b.Records {
		n += RecordBytes(int64(len(b.Records[i].Payload)))
	}
	return n
}

// BatchBytesMax returns the size of the largest batch that a segment of segmentBytes accepts.
func BatchBytesMax(segmentBytes int64) int64 {
	return segmentBytes - 2*PageBytes - reserveBytes(segmentBytes)
}

// reserveBytes returns the space in the last segment of a full log that is reserved for control
// records.
func reserveBytes(segmentBytes int64) int64 { return min(1<<20, align(segmentBytes/8, PageBytes)) }

// writeBufs writes b.bufs to s at off, padded with zeroes to the next page boundary. For zeroTo,
// see unwrittenTail.claim.
func (b *Batch) writeBufs(s *segment, off, zeroTo int64) error {
	var n int64
	for _, p := range b.bufs {
		n += int64(len(p))
	}

	if pad := align(off+n, PageBytes) - (off + n); pad > 0 {
		b.bufs = append(b.bufs, zeroes[:pad])
	}
	defer clear(b.bufs)

	if err := s.unwritten.claim(s.file, align(off+n, PageBytes), zeroTo); err != nil {
		return err
	}
	return s.file.WritevAt(b.bufs, off)
}
