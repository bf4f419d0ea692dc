package intercept

import (
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
)

// readOnlyTable is a leaf.TableFile that rejects writes.
type readOnlyTable struct{ *os.File }

var _ leaf.TableFile = readOnlyTable{}

func (readOnlyTable) WriteAt([]byte, int64) (int, error) { return 0, syscall.EROFS }
func (readOnlyTable) Datasync() error                    { return syscall.EROFS }
func (readOnlyTable) Punch(_, _ int64) error             { return syscall.EROFS }

// NextData implements leaf.TableFile.
func (f readOnlyTable) NextData(off int64) (int64, error) {
	at, err := unix.Seek(int(f.Fd()), off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return 0, io.EOF
	case errors.Is(err, unix.EINVAL): // the file system does not support SEEK_DATA
		return off, nil
	}
	return at, err
}

// dumpLeaves prints the leaf table at path. The file is sparse and may be too large to read into memory.
func dumpLeaves(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return leaf.Dump(w, readOnlyTable{f}, (st.Size()-leaf.TableHeaderBytes+leaf.EntryBytes-1)/leaf.EntryBytes)
}
