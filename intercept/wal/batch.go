package wal

import "github.com/weirstor/weir/intercept/ident"

// Batch is records on their way into the log. It may be used again after Complete; it is used by one goroutine.
type Batch struct {
	// Records to append, set by the caller; Reserve sets Seq, Synced and Pos of each. Payloads stay the caller's and
	// are not changed until Complete has returned.
	Records []Record
	// Control batches may use the reserve that is kept for them in a full log.
	Control bool
	// Frees says that the records discard content and bring none: they may use half of the reserve, since they make room.
	Frees bool
	// OnReserve, if not nil, runs at the moment that fixes the order, under the log's lock: what it changes is changed
	// for every later record and for no earlier one. It must be short and must not call the log. A context other than
	// nil becomes that of every later batch.
	OnReserve func(b *Batch) (context any)
	// Turn is the position in the queue of writers that b has, should there be one; nil: it comes last. With More the turn is
	// kept for what is reserved next.
	Turn *Turn
	More bool

	// Context is the log's context at the moment of Reserve.
	Context any
	// Since is what was reserved since that context was set, this batch included.
	Since Usage
	// End is where the record after the batch may begin at the earliest.
	End Pos

	seg     *segment
	off     int64 // in seg
	ticket  uint64
	need    int64    // room that the records take
	own     Turn     // without Turn
	closing *segment // ends with the end record, which this batch writes
	endRec  Record
	endOff  int64

	prefix []byte   // headers and checksums of all records
	bufs   [][]byte // what the vectored write takes
	wake   chan struct{}
}

// First is the lowest sequence of the batch's records, Last the highest.
func (b *Batch) First() ident.Seq { return b.Records[0].Seq }
func (b *Batch) Last() ident.Seq  { return b.Records[len(b.Records)-1].Seq }

// Bytes is the room that the records of the batch take.
func (b *Batch) Bytes() int64 {
	var n int64
	for i := range b.Records {
		n += RecordBytes(int64(len(b.Records[i].Payload)))
	}
	return n
}

// BatchBytesMax is the longest batch that a log with these segments takes.
func BatchBytesMax(segmentBytes int64) int64 {
	return segmentBytes - 2*PageBytes - reserveBytes(segmentBytes)
}

// reserveBytes is what only control records may use of the last segment of a full log.
func reserveBytes(segmentBytes int64) int64 { return min(1<<20, align(segmentBytes/8, PageBytes)) }

// writeBufs writes b.bufs at off of s, and zeroes up to the end of the last page.
func (b *Batch) writeBufs(s *segment, off int64) error {
	var n int64
	for _, p := range b.bufs {
		n += int64(len(p))
	}
	if pad := align(off+n, PageBytes) - (off + n); pad > 0 {
		b.bufs = append(b.bufs, zeroes[:pad])
	}
	err := s.file.WritevAt(b.bufs, off)
	clear(b.bufs)
	return err
}
