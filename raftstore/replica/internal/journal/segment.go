package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// The suffixes of a segment's two files.
const (
	indexSuffix = ".index"
	dataSuffix  = ".data"
)

// segmentRecordsMax bounds the memory that reading a segment's index takes. It is above the points
// of an hour at the shortest usual epoch.
const segmentRecordsMax = 1 << 17

// segment is a pair of files with the points after one base. Record i of the index file describes
// the point with the number base+i. Record 0 has the time of the first point, and its frame is the
// machine definition of all of them.
type segment struct {
	group ident.GroupID
	base  uint64
	first int64 // the time of the first point

	// These are guarded by Journal.mu.
	last    int64 // the time of the last point
	bytes   int64 // the size of both files
	records int64 // the number of records in the index file
	failed  bool  // a write has failed, so nothing more is appended
	removed bool
	kept    baseSize

	dataBytes int64 // the size of the data file; guarded by Journal.files
}

func (j *Journal) dir(id ident.GroupID) string { return j.s.Path(Dir, id.String()) }

func (j *Journal) path(seg *segment, suffix string) string {
	return j.s.Path(Dir, seg.group.String(), fmt.Sprintf("%016x%s", seg.base, suffix))
}

// readIndex returns the content of a segment's index file. A file that is missing has no content.
func (j *Journal) readIndex(seg *segment) ([]byte, error) {
	f, err := j.s.Opt.FS.Open(j.path(seg, indexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, (segmentRecordsMax+1)*recordBytes))
	return b, errors.Join(err, f.Close())
}

// readRecords returns the records of a segment, indexed by their distance from its base. Damaged
// records are missing.
func (j *Journal) readRecords(seg *segment) ([]record, error) {
	b, err := j.readIndex(seg)
	records := make([]record, len(b)/recordBytes)
	for i := range records {
		records[i] = decodeRecord(b[i*recordBytes:][:recordBytes], seg.base+uint64(i))
	}
	return records, err
}

// writeAt writes pieces one after the other into a file of a segment, which it creates if
// necessary. The caller holds j.files.
func (j *Journal) writeAt(seg *segment, suffix string, offset int64, pieces ...[]byte) error {
	f, err := j.s.Opt.FS.OpenReadWrite(j.path(seg, suffix), durable.Category)
	if err != nil {
		return err
	}
	for _, piece := range pieces {
		if _, err := f.WriteAt(piece, offset); err != nil {
			return errors.Join(err, f.Close())
		}
		offset += int64(len(piece))
	}
	return f.Close()
}

// syncFile makes a file of a segment durable.
func (j *Journal) syncFile(seg *segment, suffix string) error {
	f, err := j.s.Opt.FS.Open(j.path(seg, suffix))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// changeFlags durably sets and clears flags in the records of a segment that have the given
// numbers.
func (j *Journal) changeFlags(seg *segment, numbers []uint64, set, unset uint8) error {
	j.files.Lock()
	defer j.files.Unlock()

	if j.isRemoved(seg) {
		return nil
	}

	records, err := j.readRecords(seg)
	if err != nil {
		return err
	}

	changed := false
	for _, number := range numbers {
		if number < seg.base || number-seg.base >= uint64(len(records)) {
			continue
		}

		r := &records[number-seg.base]
		flags := r.flags&^unset | set
		if r.number == 0 || flags == r.flags {
			continue
		}

		r.flags = flags
		if err := j.writeAt(seg, indexSuffix, int64(number-seg.base)*recordBytes, r.encode()); err != nil {
			return err
		}

		changed = true
	}

	if !changed {
		return nil
	}
	return j.syncFile(seg, indexSuffix)
}

func (j *Journal) isRemoved(seg *segment) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return seg.removed
}

// removeFiles deletes the files of a removed segment, and the group's directory if that is empty
// then.
func (j *Journal) removeFiles(seg *segment) error {
	j.files.Lock()
	defer j.files.Unlock()

	fsys := j.s.Opt.FS
	for _, suffix := range []string{indexSuffix, dataSuffix} {
		if err := fsys.Remove(j.path(seg, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	if names, err := fsys.List(j.dir(seg.group)); err == nil && len(names) == 0 {
		return fsys.Remove(j.dir(seg.group))
	}
	return nil
}
