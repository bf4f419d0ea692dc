package fs

import "sort"

// View is the content of a volume, or of a part of one. A read beyond its size yields zeroes.
type View interface {
	// ReadAt fills p from byte offset off.
	ReadAt(p []byte, off int64) error
}

// Run is an extent of a file: the Len bytes at file offset File are stored at offset Off of the
// volume. Unwritten extents have no Run, because they read as zeroes regardless of the data on
// disk.
type Run struct{ File, Off, Len int64 }

// ReadRuns fills p from offset off of a file whose runs are sorted by file offset. It reports
// whether the runs cover all of p. Holes read as zeroes.
func ReadRuns(v View, runs []Run, p []byte, off int64) (covered bool, err error) {
	clear(p)

	end, read := off+int64(len(p)), int64(0)
	first := sort.Search(len(runs), func(i int) bool { return runs[i].File+runs[i].Len > off })
	for _, r := range runs[first:] {
		if r.File >= end {
			break
		}
		from, to := max(r.File, off), min(r.File+r.Len, end)
		if from >= to {
			continue
		}
		if err := v.ReadAt(p[from-off:to-off], r.Off+from-r.File); err != nil {
			return false, err
		}
		read += to - from
	}

	return read == int64(len(p)), nil
}
