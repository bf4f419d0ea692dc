package filetree

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Result describes what Extract or Copy has written.
type Result struct {
	Files int   // entries of any type
	Bytes int64 // of content, without holes
	// Skipped has a line for each file that the archive lacks, or that the target cannot hold.
	Skipped []string
	// Warnings has a line for each kind of metadata that could not be restored.
	Warnings []string
}

// ErrNeedsPreserve reports an entry that is created only together with metadata: a device, or a top
// entry that is neither a file nor a directory. A script that expects a file would otherwise read
// whatever the guest has pointed it to on this machine.
var ErrNeedsPreserve = errors.New("only --preserve restores it")

// Extract creates the archive's top entry at the path to, which must not exist, and the other
// entries below it. Without preserve, it restores only names, content and links, and the files are
// private to the caller. The files are on stable storage when it returns without an error. After an
// error, the files that are complete remain, in a directory that is private to the caller.
func Extract(r *Reader, to string, preserve bool) (Result, error) {
	to = filepath.Clean(to)
	parent, err := os.OpenFile(filepath.Dir(to), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return Result{}, err
	}

	x := &extractor{archive: r, to: to, preserve: preserve, buf: make([]byte, copyBytes)}
	err = x.run(parent)
	for _, d := range x.open {
		err = errors.Join(err, d.file.Close())
	}

	x.result.Skipped = append(r.Skipped(), x.result.Skipped...)
	x.result.Warnings = x.metadata.warnings()
	return x.result, errors.Join(err, parent.Close())
}

// extractor creates each file by its name in a directory that the extractor has itself created and
// still has open. No path from the archive is passed to the kernel.
type extractor struct {
	archive  *Reader
	to       string
	preserve bool
	buf      []byte
	top      string    // Path of the top entry
	open     []openDir // from the top down to the current directory
	metadata metadataWriter
	result   Result
}

type openDir struct {
	entry *Entry
	file  *os.File
}

func (x *extractor) run(parent *os.File) error {
	e, err := x.archive.Next()
	if e == nil {
		return err
	}

	x.top = e.Path
	if err := x.create(parent, filepath.Base(x.to), e); err != nil {
		return fmt.Errorf("%s: %w", x.to, err)
	}

	for {
		if e, err = x.archive.Next(); e == nil {
			break
		}
		if err := x.add(e); err != nil {
			return fmt.Errorf("%s: %w", x.local(e), err)
		}
	}

	if err != nil || len(x.open) == 0 {
		return err
	}

	for len(x.open) > 1 && err == nil {
		err = x.leave()
	}

	if err != nil {
		return err
	}

	x.restoreMetadata(x.open[0].file, x.open[0].entry)
	return unix.Syncfs(int(x.open[0].file.Fd()))
}

// local returns the path at which the user finds an entry.
func (x *extractor) local(e *Entry) string { return x.to + strings.TrimPrefix(e.Path, x.top) }

// add creates an entry below the top.
func (x *extractor) add(e *Entry) error {
	dir, name := path.Split(e.Path)
	for len(x.open) > 1 && x.open[len(x.open)-1].entry.Path+"/" != dir {
		if err := x.leave(); err != nil {
			return err
		}
	}

	if len(x.open) == 0 || x.open[len(x.open)-1].entry.Path+"/" != dir || !validName(name) {
		return fmt.Errorf("%w: the entry is not in one of its directories", errInvalid)
	}

	err := x.create(x.open[len(x.open)-1].file, name, e)
	if e.Type != Dir && unsupported(err) {
		x.result.Skipped = append(x.result.Skipped, fmt.Sprintf("%q: not created: %v", x.local(e), err))
		return nil
	}

	return err
}

func validName(name string) bool { return name != "" && name != "." && name != ".." }

// unsupported reports whether an error concerns only one file, such as a device that needs root, or
// a name that the target file system does not allow or does not distinguish from another.
func unsupported(err error) bool {
	for _, errno := range []error{ErrNeedsPreserve, unix.EPERM, unix.EACCES, unix.EOPNOTSUPP, unix.ENAMETOOLONG, unix.EILSEQ, unix.EINVAL, unix.EEXIST, unix.ENOENT, unix.EMLINK, unix.EFBIG} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// leave finishes the current directory. Its metadata comes last, because creating entries would
// change its times, need write permission, and inherit its default ACL.
func (x *extractor) leave() error {
	d := x.open[len(x.open)-1]
	x.open = x.open[:len(x.open)-1]
	x.restoreMetadata(d.file, d.entry)
	return d.file.Close()
}

func (x *extractor) restoreMetadata(f *os.File, e *Entry) {
	if x.preserve {
		x.metadata.apply(f, e, x.local(e))
	}
}

// openIn opens a name in a directory, without following a symbolic link.
func openIn(dir *os.File, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (x *extractor) create(dir *os.File, name string, e *Entry) (err error) {
	switch e.Type {
	case File:
		err = x.createFile(dir, name, e)
	case Dir:
		err = x.createDir(dir, name, e)
	case HardLink:
		err = x.createHardLink(dir, name, e.Link)
	default:
		err = x.createSpecial(dir, name, e)
	}

	if err == nil {
		x.result.Files++
	}
	return err
}

func (x *extractor) createDir(dir *os.File, name string, e *Entry) error {
	if err := unix.Mkdirat(int(dir.Fd()), name, 0o700); err != nil {
		return err
	}
	f, err := openIn(dir, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	x.dropInherited(f)
	x.open = append(x.open, openDir{e, f})
	return nil
}

// dropInherited removes the ACLs that the top entry has inherited from its directory, and would
// pass on to the others.
func (x *extractor) dropInherited(f *os.File) {
	if len(x.open) == 0 && x.preserve {
		removeACLs(f)
	}
}

// createFile leaves no file behind if it fails.
func (x *extractor) createFile(dir *os.File, name string, e *Entry) error {
	f, err := openIn(dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}

	x.dropInherited(f)
	if err = x.writeContent(f, e); err == nil {
		x.restoreMetadata(f, e)
	}
	if err == nil && len(x.open) == 0 { // a tree is synced as a whole
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err != nil {
		removeErr := unix.Unlinkat(int(dir.Fd()), name, 0)
		return errors.Join(err, removeErr)
	}

	x.result.Bytes += e.dataBytes()
	return nil
}

func (x *extractor) writeContent(f *os.File, e *Entry) error {
	for _, r := range e.Data {
		if _, err := io.CopyBuffer(io.NewOffsetWriter(f, r.Off), io.LimitReader(x.archive, r.Len), x.buf); err != nil {
			return err
		}
	}
	return f.Truncate(e.Size)
}

// createHardLink finds the earlier entry one directory at a time, starting at the top.
func (x *extractor) createHardLink(dir *os.File, name, earlier string) error {
	rest, below := strings.CutPrefix(earlier, x.top+"/")
	if !below || len(x.open) == 0 {
		return fmt.Errorf("%w: the hard link refers to %q, which is outside the tree", errInvalid, earlier)
	}
	return linkBelow(x.open[0].file, rest, dir, name)
}

func linkBelow(from *os.File, rest string, dir *os.File, name string) error {
	first, rest, more := strings.Cut(rest, "/")
	if !validName(first) {
		return fmt.Errorf("%w: the target of the hard link contains %q", errInvalid, first)
	}
	if !more {
		return unix.Linkat(int(from.Fd()), first, int(dir.Fd()), name, 0)
	}

	next, err := openIn(from, first, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	return errors.Join(linkBelow(next, rest, dir, name), next.Close())
}

var nodeTypes = map[Type]uint32{CharDevice: unix.S_IFCHR, BlockDevice: unix.S_IFBLK, FIFO: unix.S_IFIFO}

// createSpecial creates a symbolic link, a device or a FIFO.
func (x *extractor) createSpecial(dir *os.File, name string, e *Entry) (err error) {
	switch kind, known := nodeTypes[e.Type]; {
	case !x.preserve && e.Type == Symlink && len(x.open) == 0:
		err = fmt.Errorf("it is a symbolic link to %q, and %w", e.Link, ErrNeedsPreserve)
	case !x.preserve && known && (e.Type != FIFO || len(x.open) == 0):
		err = fmt.Errorf("it is a device or a FIFO, and %w", ErrNeedsPreserve)
	case e.Type == Symlink:
		err = unix.Symlinkat(e.Link, int(dir.Fd()), name)
	case !known:
		err = fmt.Errorf("%w: the entry has type %q", errInvalid, e.Type)
	default:
		err = unix.Mknodat(int(dir.Fd()), name, kind|0o600, int(unix.Mkdev(e.Major, e.Minor)))
	}

	if err != nil {
		return err
	}

	f, err := openIn(dir, name, unix.O_PATH)
	if err != nil {
		return err
	}

	x.restoreMetadata(f, e)
	return f.Close()
}
