package wal

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// After a crash, a log cannot tell damage to its last records from an interrupted write. In a pair,
// the partner may have those records. Only one process ever writes to an incarnation of a segment,
// so a valid record with the next sequence number continues this log, whichever disk it is on. A
// recovery therefore fetches such records. If the partner is off, it notes where the log has ended,
// and the records are set aside before a resync overwrites them.

// MirroredFS is a file system of which the other gateway of a pair may have a copy.
type MirroredFS interface {
	// InPair reports whether the gateway belongs to a pair.
	InPair() bool
	// ReadPartner is MirroredFile.ReadPartner for a file that need not exist on this gateway.
	ReadPartner(name string, p []byte, off int64) bool
	// SaveDropped durably stores a segment of records that only the partner's file has. synced is
	// true if one of them is known to have been on both disks, so that it was lost here.
	SaveDropped(name string, segment []byte, synced bool) error
}

// partnerRecords are consecutive records in the partner's copy of a segment.
type partnerRecords struct {
	raw     []byte   // the segment from the requested offset to the end of the last record
	records [][]byte // without the padding between batches
	last    Record
}

// partnerReadMin is the least number of bytes that are requested from the partner at once.
const partnerReadMin = 64 << 10

// readPartnerRecords returns the valid records from sequence number seq on, which begins at off or
// at the next page. It reports whether the partner has answered.
func readPartnerRecords(fs MirroredFS, name string, h Header, off int64, seq ident.Seq) (found partnerRecords, answered bool) {
	var buf []byte
	answered = true
	fill := func(n int64) bool {
		if have := int64(len(buf)); have < n && n <= h.Bytes-off {
			buf = append(buf, make([]byte, min(max(n, 2*have, partnerReadMin), h.Bytes-off)-have)...)
			answered = fs.ReadPartner(name, buf[have:], off+have)
		}
		return answered && n <= int64(len(buf))
	}

	for at := int64(0); found.last.Kind != KindEnd && fill(at+HeaderBytes); {
		next, payload := parseHeader(buf[at:])
		if next.Kind == 0 && (off+at)%PageBytes != 0 {
			at = align(off+at, PageBytes) - off
			continue
		}

		if next.Seq != seq || !fill(at+RecordBytes(payload)) {
			break
		}

		rec, total, err := decodeRecord(buf[at:], seedOf(h.Incarnation))
		if err != nil {
			break
		}

		found = partnerRecords{buf[:at+total], append(found.records, buf[at:at+total]), rec}
		at, seq = at+total, seq+1
	}

	return found, answered
}

// extendFromPartner is called when the log ends at r.end in s. If the partner's continues, it
// copies those records to s, loads s again, and returns true.
func (r *recovery) extendFromPartner(s *segment) (bool, error) {
	opt := &r.log.opt
	fs, ok := opt.FS.(MirroredFS)
	if !ok || !fs.InPair() || r.copies.closed {
		return false, nil
	}

	found, answered := readPartnerRecords(fs, s.name, s.Header, r.end, r.seq)
	if !answered || s.file == nil || r.extendedAt == r.seq {
		r.noteUncheckedEnd(s)
		return false, nil
	}

	if len(found.records) == 0 {
		return false, nil
	}

	r.extendedAt = r.seq
	s.room = max(s.room, min(align(r.end+int64(len(found.raw)), PageBytes)+PageBytes, s.Bytes))
	err := s.file.Truncate(s.room)
	if err == nil {
		_, err = s.file.WriteAt(found.raw, r.end)
	}
	if err == nil {
		err = s.file.Datasync()
	}
	if err != nil {
		return false, fmt.Errorf("copying the end of the write log from the partner: %w", err)
	}

	opt.Logger.Info("the end of the write log was copied from the partner", "file", s.name, "records", len(found.records))
	r.buf, err = r.load(s)
	return err == nil, err
}

const (
	uncheckedPrefix   = "unchecked-end-"
	uncheckedBytesMax = 1 << 20
)

// uncheckedEnd is the place where a recovery has ended the log without asking the partner. It is
// stored in a file of its own, because the segment may be reused before the partner returns.
type uncheckedEnd struct {
	Seq      ident.Seq    `json:"seq"` // of the first missing record
	Off      uint32       `json:"off"`
	Segments []segmentUse `json:"segments"` // the last segment of the log, and those that were prepared to follow it
}

type segmentUse struct {
	File        string `json:"file"`
	Number      uint64 `json:"number"`
	Incarnation uint64 `json:"incarnation"`
}

// noteUncheckedEnd only logs a failure, because a group must be able to start on a full disk.
func (r *recovery) noteUncheckedEnd(last *segment) {
	opt, end := &r.log.opt, uncheckedEnd{Seq: r.seq, Off: uint32(r.end)}
	for s := last; s != nil; s = r.segmentAfter(s.Number) {
		end.Segments = append(end.Segments, segmentUse{filepath.Base(s.name), s.Number, s.Incarnation})
	}
	if err := durable.On(opt.FS).ReplaceJSON(filepath.Join(opt.Dir, fmt.Sprint(uncheckedPrefix, last.Number)), end); err != nil {
		opt.Logger.Warn("the end of the write log will not be compared with the partner's", "err", err)
	}
}

// SaveDropped passes the records that the partner has beyond each unchecked end to
// MirroredFS.SaveDropped. A pair calls it before a resync.
func (l *Log) SaveDropped() error {
	fs, ok := l.opt.FS.(MirroredFS)
	if !ok {
		return nil
	}
	names, err := l.opt.FS.List(l.opt.Dir)
	for _, name := range names {
		if err == nil && strings.HasPrefix(name, uncheckedPrefix) {
			err = l.checkEnd(fs, filepath.Join(l.opt.Dir, name))
		}
	}
	return err
}

// checkEnd handles the file of one unchecked end, and removes it.
func (l *Log) checkEnd(fs MirroredFS, path string) error {
	f, err := l.opt.FS.Open(path)
	if err != nil {
		return err
	}

	var end uncheckedEnd
	if err := json.NewDecoder(io.NewSectionReader(f, 0, uncheckedBytesMax)).Decode(&end); err != nil {
		l.opt.Logger.Warn("the end of the write log cannot be compared with the partner's", "file", path, "err", err)
	}

	f.Close()

	off, seq := int64(end.Off), end.Seq
	for _, s := range end.Segments {
		name, h := filepath.Join(l.opt.Dir, s.File), Header{
			Group:       l.opt.Group,
			Number:      s.Number,
			Incarnation: s.Incarnation,
			Bytes:       l.opt.SegmentBytes,
		}

		found, answered := readPartnerRecords(fs, name, h, off, seq)
		if !answered {
			return fmt.Errorf("the partner has not answered a read of %s", name)
		}

		if len(found.records) > 0 {
			if err := fs.SaveDropped(name, append(h.encode(), slices.Concat(found.records...)...), found.last.Synced >= end.Seq); err != nil {
				return err
			}
			seq = found.last.Seq + 1
		}

		off = PageBytes
	}

	return l.opt.FS.Remove(path)
}
