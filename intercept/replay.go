package intercept

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// replay builds the layers from the log.
type replay struct {
	table  *table // after the last record
	layers []*layer
	since  wal.Usage                 // log usage of the last layer
	bases  map[uint32]ident.VolumeID // IDs of all volumes that appear in any table
}

// newReplay begins with the state of the checkpoint.
func newReplay(s *checkpoint.State) *replay {
	r := &replay{table: &table{next: s.NextNumber, volumes: s.Volumes}, bases: make(map[uint32]ident.VolumeID)}
	r.layers = []*layer{newLayer(s.Start.Seq, s.Start.Pos, r.table)}
	for i := range s.Shadows {
		for _, v := range s.Shadows[i].Volumes {
			r.bases[v.Number] = v.ID
		}
	}
	for _, v := range s.Volumes {
		r.bases[v.Number] = v.ID
	}
	return r
}

func (r *replay) top() *layer { return r.layers[len(r.layers)-1] }

// record applies one log record.
func (r *replay) record(rec *wal.Record) error {
	l := r.top()
	r.since.Records++
	r.since.Bytes += wal.RecordBytes(int64(len(rec.Payload)))
	switch rec.Kind {
	case wal.KindWrite, wal.KindZero:
		v := l.writable(rec.Volume)
		v.active.Load().Insert(extent.Entry{Pos: rec.Pos, Payload: uint32(len(rec.Payload)), Tag: rec.Tag}, rec.Off, rec.Len)
		v.hostBytes.Add(rec.Len)
	case wal.KindTable:
		c, err := decodeTableChange(rec.Payload)
		if err != nil {
			return fmt.Errorf("record %d: %w", rec.Seq, err)
		}
		r.table = r.table.with(c)
		r.bases[c.volume.Number] = c.volume.ID
	case wal.KindSeal:
		end := rec.Pos + wal.Pos(wal.RecordBytes(int64(len(rec.Payload))))
		l.seal(rec.Seq, end, r.table, string(rec.Payload), time.Unix(0, int64(rec.Aux)))
		l.finish()
		r.since = wal.Usage{}
		r.layers = append(r.layers, newLayer(rec.Seq+1, end, r.table))
	}
	return nil
}

// restoreWriteTimes estimates when the first write of each replayed layer arrived. Records carry no time. Unless arrivals has
// an entry, a sealed layer uses the time of its seal, and the open layer uses written, the time of the last write to the log.
// Both are at most one epoch too late.
func (r *replay) restoreWriteTimes(a *arrivals, committed ident.Seq, written time.Time) {
	if err := a.load(); err != nil {
		a.logger.Warn("the age of writes that wait is not known: the lag may be too short", "reason", err)
	}
	for _, l := range r.layers {
		switch known := a.upTo(l.first); {
		case l.end == 0 && r.since.Records == 0:
		case known.Seq == l.first:
			l.began = known.At
		case l.end == 0:
			l.began = written
			a.note(committed, l.first, written)
		}
	}
	if next, bottom := committed+1, r.layers[0]; bottom.first > next && a.upTo(next).At.IsZero() {
		a.note(committed, next, cmp.Or(bottom.began, written)) // the best estimate without the arrivals file
	}
}
