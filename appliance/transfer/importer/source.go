package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/shell"
)

var (
	// ErrSource means that the source cannot be imported in its current form.
	ErrSource = errors.New("source cannot be imported")
	// ErrBusy means that another program is using the source.
	ErrBusy = errors.New("source is in use")
	// ErrExternalFiles means that an image refers to other files, such as a backing file.
	ErrExternalFiles = errors.New("image names other files")
	// ErrUnresponsive means that the source has stopped responding.
	ErrUnresponsive = errors.New("source does not answer")
	// ErrTool means that a required external program is missing.
	ErrTool = errors.New("program is missing")
)

// Formats lists the image formats that can be requested. "" selects automatic detection.
var Formats = append([]string{""}, diskimage.Names()...)

// Extent is a range of a source.
type Extent struct {
	Len  int64 // bytes, above 0
	Zero bool  // it reads as zeroes
}

// Source is a disk with random access. ReadAt may be called concurrently, and Extents from only one
// goroutine.
type Source interface {
	// Size is in bytes and does not change.
	Size() int64
	// ReadAt fills p with the content at off. The whole range must lie within the source.
	ReadAt(p []byte, off int64) error
	// Extents describes which of the n bytes at off are zero. It may cover only a prefix, but
	// returns at least one extent.
	Extents(off, n int64) ([]Extent, error)
	Close() error
}

// Options control how a source is opened.
type Options struct {
	Format  string // detected automatically if it is empty
	Others  bool   // accept an image that refers to other files, such as a backing file, although its author controls those paths
	Scratch string // directory for an unpacked image, on the new volume's file system; "": os.TempDir

	InPlace  bool // refuse a disk that would have to be unpacked
	Verified bool // the source was accepted before: skip the checksums in an archive, and the proof that a file is a whole raw disk

	// Sampling accepts a disk that is in use, takes no lock, and skips the checks that read all of
	// an image's tables. The content may be inconsistent, so it must not be copied.
	Sampling bool

	window int64 // largest decompression window in bytes, which a Budget has reserved; 0: smallWindow
	watch  watch // is given the files of the source before they are read
}

// Open opens place, which is an NBD URI or the absolute path of a local image, archive or block
// device. A place of the form ARCHIVE/NAME selects one of several disks in an archive. Open may
// read a whole archive before it returns. The Source is usable until ctx ends. Errors include
// ErrSource, ErrBusy and ErrTool.
func (o Options) Open(ctx context.Context, place string) (Source, error) {
	format := o.Format
	if !slices.Contains(Formats, format) {
		return nil, fmt.Errorf("%w: format %q is none of%s", ErrSource, format, strings.Join(Formats, " "))
	}

	src, err := o.open(ctx, place)
	if err != nil || format != "" || o.Verified {
		return src, err
	}
	if err := checkComplete(place, src); err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return src, nil
}

// open is Open without the check of the disk's size.
func (o Options) open(ctx context.Context, place string) (Source, error) {
	format := o.Format
	if strings.Contains(place, "://") || strings.HasPrefix(place, "nbd") {
		if format != "" && format != "raw" {
			return nil, fmt.Errorf("%w: an NBD export is always raw, not %s", ErrSource, format)
		}
		return openNBD(ctx, place)
	}

	if !filepath.IsAbs(place) {
		return nil, fmt.Errorf("%w: %q is neither an NBD URI nor an absolute path", ErrSource, place)
	}

	place, member := Split(place)
	if flatPart.MatchString(cmp.Or(member, place)) && format == "" {
		return nil, fmt.Errorf("%w: %w", ErrSource, partOf(cmp.Or(member, place)))
	}

	o.watch.add(place)
	at, err := whole(place)
	if err != nil {
		return nil, err
	}

	at.shared = o.Sampling
	if !at.shared {
		if err := (vfs.OS{}).CheckNoWriter(place); errors.Is(err, vfs.ErrLocked) {
			return nil, fmt.Errorf("%w: %w", ErrBusy, err)
		}
	}

	found, err := at.format()
	switch {
	case err != nil:
		return nil, err
	case found != nil && found.Kind == diskimage.Archive && (format != "raw" || member != ""):
		return o.openArchive(ctx, at, found, member)
	case member != "":
		return nil, fmt.Errorf("%w: %s is neither a directory nor an archive", ErrSource, place)
	case format == "raw":
		return openFile(at)
	}

	return o.openFormat(ctx, at, found)
}

// openFormat opens a raw disk or an image, in the requested format or else in the one that was
// detected.
func (o Options) openFormat(ctx context.Context, at section, found *diskimage.Format) (Source, error) {
	format := o.Format
	switch {
	case format == "" && found == nil:
		return o.openUnrecognized(at)
	case format == "" && found.Kind != diskimage.Image:
		return nil, fmt.Errorf("%w: %s is %s, which Weir does not read; %s", ErrSource, at.path, found.Name,
			shell.Step("convert it to a plain disk first", found.Command(at.path)))
	case format == "":
		format = found.QEMU
	}

	size, err := at.declaredSize(format)
	if format == "vhdx" && err == nil {
		var v *vhdxSource
		switch v, err = openVHDX(at); {
		case errors.Is(err, diskimage.ErrLog): // QEMU checks whether the log is empty, and otherwise prints how to replay it
			err = nil
		case err == nil && v.image.Sector != diskimage.Sector:
			return v, nil
		case err == nil:
			size, err = v.Size(), v.Close()
		}
	}

	if err != nil {
		return nil, headerError(at.path, err)
	}

	info, err := inspect(ctx, at, format)
	if err != nil {
		return nil, err
	}
	if l := info.externalFiles(at); len(l) > 0 && !o.Others {
		return nil, fmt.Errorf("%w: %s is not self-contained: it takes content from %q", ErrExternalFiles, at.path, l)
	}
	for _, file := range info.files(at) {
		o.watch.add(file)
	}

	if !o.Sampling {
		if err := checkNotTruncated(ctx, at, format, info); err != nil {
			return nil, err
		}
	}
	return openImage(ctx, at, format, size)
}

// openUnrecognized opens a file without a known signature as a raw disk, if it is evidently one.
func (o Options) openUnrecognized(at section) (Source, error) {
	head, _, err := at.readEnds()
	switch {
	case err != nil:
		return nil, err
	case diskimage.IsText(head, at.len):
		return nil, textError(at.path)
	}

	src, err := openFile(at)
	if err != nil || o.Verified {
		return src, err
	}
	if info, err := os.Stat(at.path); err == nil && !info.Mode().IsRegular() {
		return src, nil // a block device
	}

	if err := checkRaw(cmp.Or(at.member, at.path), src); err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return src, nil
}

func textError(what string) error {
	return fmt.Errorf("%w: %s is a short text, such as a descriptor or an error page, and not a disk; import the disk image itself", ErrSource, what)
}

// headerError wraps an error about an image's header in ErrSource, and adds advice.
func headerError(path string, err error) error {
	advice := ""
	switch {
	case errors.Is(err, ErrSource):
		return err
	case errors.Is(err, diskimage.ErrCheckpoint):
		advice = "; merge it first (Hyper-V: delete the checkpoint, or Merge-VHD; VirtualBox: VBoxManage clonemedium), and import the result"
	case errors.Is(err, diskimage.ErrUnknown):
		advice = "; have the program that made it export the disk as a raw image"
	}
	return fmt.Errorf("%w: %s: %w%s", ErrSource, path, err, advice)
}

// section is the location of a disk in a local file: the whole file, or an uncompressed member of
// an archive.
type section struct {
	path     string
	off, len int64
	whole    bool
	shared   bool   // other programs may use the file
	member   string // the name of the disk in the archive at path, if known

	spool  *spool // if not nil, holds the unpacked content of the archive at path
	socket string // at which the spool is served
}

// opened is the content of a section.
type opened struct {
	*io.SectionReader
	io.Closer
}

func (s section) open() (opened, error) {
	if s.spool != nil {
		r := io.NewSectionReader(s.spool, s.off, s.len)
		return opened{r, io.NopCloser(r)}, nil
	}
	f, err := openRegular(s.path)
	return opened{io.NewSectionReader(f, s.off, s.len), f}, err
}

func whole(path string) (section, error) {
	f, err := openRegular(path)
	if err != nil {
		return section{}, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return section{}, fmt.Errorf("%w: %w", ErrSource, err)
	}
	return section{path: path, len: size, whole: true}, nil
}

// readEnds reads the first and the last sector.
func (s section) readEnds() (head, tail []byte, err error) {
	r, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	head, tail = make([]byte, diskimage.Sector), make([]byte, diskimage.Sector)
	if err := readAvailable(r, head, 0); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	if err := readAvailable(r, tail, max(0, r.Size()-diskimage.Sector)); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	return head, tail, nil
}

// format detects the format of s. It returns nil for content that may be a raw disk.
func (s section) format() (*diskimage.Format, error) {
	head, tail, err := s.readEnds()
	if err != nil {
		return nil, err
	}
	return diskimage.Of(head, tail), nil
}

// flatPart matches VMware's names for the raw extents of a split disk.
var flatPart = regexp.MustCompile(`-f\d{3}\.vmdk$`)

// declaredSize returns the size that an image states for its disk, or 0 if it states none. It
// refuses a file that is only one part of a disk.
func (s section) declaredSize(format string) (int64, error) {
	head, tail, err := s.readEnds()
	if err != nil {
		return 0, err
	}

	if off, ok := diskimage.Descriptor(head); ok && format == "vmdk" {
		s.off, s.len = s.off+off, max(0, s.len-off)
		text, _, err := s.readEnds()
		if err != nil {
			return 0, err
		}
		if off == 0 || leaf.IsZero(text) {
			return 0, fmt.Errorf("%w: %w", ErrSource, partOf(s.path))
		}
	}

	size, err := diskimage.DeclaredSize(format, head, tail)
	if format == "vmdk" && size == 0 && err == nil {
		return s.extentsSize()
	}
	return int64(size), err
}

// extentsSize adds up the extents of the VMDK descriptor at the start of s.
func (s section) extentsSize() (int64, error) {
	const descriptorMax = 4 << 20
	r, err := s.open()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, descriptorMax))
	if err != nil {
		return 0, err
	}
	return diskimage.ExtentsSize(text)
}

func partOf(path string) error {
	return fmt.Errorf("%s is one part of a disk in several files; give the small file beside it that names them, without -s001, -f001, -delta or -sesparse in its name", path)
}

// openRegular opens a regular file or block device for reading. It uses O_NONBLOCK, because opening
// a FIFO would block.
func openRegular(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}

	st, err := f.Stat()
	if kind := os.FileMode(0); err == nil {
		if kind = st.Mode().Type(); kind != 0 && kind != os.ModeDevice {
			err = fmt.Errorf("%s is neither a file nor a block device", path)
		}
	}

	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}

	return f, nil
}
