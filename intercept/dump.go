package intercept

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// Dump prints path in human-readable form. path may be a log segment, a checkpoint, the leaf table
// of a base or shadow, a first-sync map or a redo file. If it is a group's directory, Dump prints
// all such files in it. Dump only reads, so it may run while another process has the group open.
func Dump(w io.Writer, path string) error {
	st, err := os.Stat(path)
	if err != nil {
		return err
	}
	if st.IsDir() {
		return dumpGroupDir(w, path)
	}

	if strings.HasSuffix(path, leafSuffix) {
		err = dumpLeaves(w, path)
	} else {
		err = dumpWhole(w, path)
	}

	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// dumpWhole prints a file that fits into memory.
func dumpWhole(w io.Writer, path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	switch name := filepath.Base(path); {
	case name == checkpoint.FileName:
		return checkpoint.Dump(w, b)
	case name == checkpoint.BackupName:
		return checkpoint.DumpBackup(w, b)
	case strings.HasPrefix(name, redoName+"-"):
		return dumpRedo(w, b)
	case strings.HasPrefix(name, todoPrefix):
		return firstsync.Dump(w, b)
	}

	return wal.Dump(w, b)
}

// dumpRedo prints a redo file.
func dumpRedo(w io.Writer, b []byte) error {
	r, err := decodeRedo(b)
	if err != nil {
		return err
	}

	fmt.Fprintf(w, "redo, format %d: what the destage of everything up to record %d makes of %d blocks that it overwrites in part\n",
		redoVersion, r.end, len(r.blocks))

	for _, x := range r.blocks {
		becomes := fmt.Sprintf("%016x", uint64(x.leaf))
		if x.leaf == leaf.Bad {
			becomes = "damaged, as before"
		}
		fmt.Fprintf(w, "  volume %d block %d: %s\n", x.number, x.block, becomes)
	}

	return nil
}

// dumpPatterns matches the files of a group that Dump can decode, in the order in which they are
// printed.
var dumpPatterns = []string{checkpoint.FileName, "log-*.seg", redoName + "-*", todoPrefix + "*" + todoSuffix, "*" + leafSuffix}

func dumpGroupDir(w io.Writer, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, checkpoint.FileName)); err != nil {
		return fmt.Errorf("%s: %w", dir, ErrNotGroup)
	}

	for _, pattern := range dumpPatterns {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return err
		}
		slices.Sort(paths)
		for _, path := range paths {
			fmt.Fprintf(w, "%s\n", path)
			if err := Dump(w, path); err != nil {
				fmt.Fprintf(w, "%v\n", err) // a segment that is not in use may never have had a header
			}
		}
	}

	return nil
}

// sparseFile implements leaf.SparseFile.
type sparseFile struct{ *os.File }

func (f sparseFile) NextData(off int64) (int64, error) {
	at, err := unix.Seek(int(f.Fd()), off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return 0, io.EOF
	case errors.Is(err, unix.EINVAL): // the file system does not support SEEK_DATA
		return off, nil
	}
	return at, err
}

// dumpLeaves prints the leaf table at path. The file is sparse and may be too large to read into
// memory.
func dumpLeaves(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return leaf.Dump(w, sparseFile{f})
}
