package importer

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/diskimage"
)

// companionExtensions lists the extensions of files that accompany a disk in an archive, such as
// descriptors, checksums and notes.
var companionExtensions = []string{".ovf", ".mf", ".cert", ".nvram", ".txt", ".md", ".json", ".xml", ".yaml", ".yml", ".sha256", ".sha512", ".md5", ".asc", ".sig", ".vbox", ".vmx"}

const (
	noteBytesMax = 64 << 10 // a smaller file without an extension is treated as a README or similar
	namesMax     = 8        // maximum number of disks that an error lists
)

// Split splits a path of the form ARCHIVE/NAME into the archive and the name of a file in it. For
// any other path, member is "".
func Split(place string) (file, member string) {
	for file = place; file != filepath.Dir(file); file = filepath.Dir(file) {
		if st, err := os.Stat(file); err == nil {
			if member, err = filepath.Rel(file, place); err == nil && member != "." && st.Mode().IsRegular() {
				return file, member
			}
			break
		}
	}
	return place, ""
}

// choice selects the disk among the files of an archive: the requested member, or else the only
// candidate.
type choice struct {
	archive, member string
	found           []string
	sums            *checksums
}

// memberName normalizes the name of a file in an archive.
func memberName(name string) string { return path.Clean("/" + name)[1:] }

// accepts reports whether a file may be the disk, without reading its content, and records it as a
// candidate.
func (c *choice) accepts(name string, info fs.FileInfo) bool {
	name = memberName(name)
	ext := strings.ToLower(path.Ext(name))
	beside := slices.Contains(companionExtensions, ext) || strings.HasPrefix(path.Base(name), ".") || ext == "" && info.Size() < noteBytesMax ||
		checksumFile.MatchString(name) && info.Size() <= checksumFileMax
	if !info.Mode().IsRegular() || c.member == "" && beside || c.member != "" && c.member != name {
		return false
	}
	if len(c.found) < namesMax {
		c.found = append(c.found, name)
	}
	return true
}

// err returns an error unless exactly one disk was found. Call it after all files have been seen.
func (c *choice) err() error {
	switch {
	case len(c.found) == 0 && c.member != "":
		return fmt.Errorf("%w: %s holds no file %q", ErrSource, c.archive, c.member)
	case len(c.found) == 0:
		return fmt.Errorf("%w: %s holds no disk", ErrSource, c.archive)
	case len(c.found) == 1:
		return nil
	}
	return fmt.Errorf("%w: %s holds several files that may be disks: %s; import each as %q, or unpack the archive if they are parts of one disk",
		ErrSource, c.archive, strings.Join(c.found, ", "), c.archive+"/"+c.found[0])
}

// openArchive opens the disk in an archive, and verifies it against the checksums that the archive
// lists for it.
func (o Options) openArchive(ctx context.Context, at section, found *diskimage.Format, member string) (Source, error) {
	c := choice{archive: at.path, member: member, sums: &checksums{}}
	var contentName string
	open := func() (io.ReadCloser, error) {
		s, err := unpack(ctx, at, found, c, cmp.Or(o.window, smallWindow))
		if err != nil {
			return nil, err
		}
		contentName = s.name
		return s, nil
	}

	// A disk that is read in place, or that comes before its checksum, needs a pass of its own.
	verify := func() error {
		if o.Verified || !c.sums.pending() {
			return nil
		}
		if err := drain(ctx, at.path, open); err != nil || !c.sums.pending() {
			return err
		}
		return fmt.Errorf("%w: the checksums in %s cannot be verified; unpack it first", ErrSource, at.path)
	}

	if found.Name == diskimage.Tar {
		inside, plain, err := inTar(at, c)
		if err != nil {
			return nil, err
		}

		format, err := inside.format()
		if err != nil {
			return nil, err
		}

		if plain && (format == nil || format.Kind == diskimage.Image) {
			if err := verify(); err != nil {
				return nil, err
			}
			return o.openFormat(ctx, inside, format)
		}
	}

	if o.InPlace {
		return nil, fmt.Errorf("%w: %s cannot be read in place; unpack it first", ErrSource, at.path)
	}

	src, err := o.openPacked(ctx, at.path, found, open)
	if err != nil {
		return nil, err
	}

	err = verify()
	if _, raw := src.(*packedSource); err == nil && raw && o.Format == "" {
		err = checkRaw(contentName, src)
	}
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return src, nil
}

// IsPacked reports whether src is unpacked while it is read, which makes it unsuitable for random
// reads and for being opened often.
func IsPacked(src Source) bool {
	src, _ = unwatched(src)
	switch src.(type) {
	case *packedSource, *spooledSource:
		return true
	}
	return false
}

// drain reads an archive to its end, which verifies its checksums.
func drain(ctx context.Context, path string, open func() (io.ReadCloser, error)) error {
	r, err := open()
	if err != nil {
		return unpackError(ctx, path, err)
	}
	defer r.Close()

	for err == nil && ctx.Err() == nil {
		_, err = io.CopyN(io.Discard, r, 1<<20)
	}

	if err == io.EOF {
		return nil
	}
	return unpackError(ctx, path, err)
}

// nextInTar advances to the next file of a tar archive and reports whether it may be the disk. It
// collects checksums on the way.
func (c *choice) nextInTar(t *tar.Reader) (*tar.Header, bool, error) {
	h, err := t.Next()
	if err != nil {
		return nil, false, err
	}
	if c.accepts(h.Name, h.FileInfo()) {
		return h, true, nil
	}
	return h, false, c.sums.collect(h.Name, h.FileInfo(), func() (io.ReadCloser, error) { return io.NopCloser(t), nil })
}

// inTar finds the disk in a tar archive, such as an OVA. plain reports that it can be read in
// place, which a sparse file cannot.
func inTar(at section, c choice) (disk section, plain bool, err error) {
	f, err := at.open()
	if err != nil {
		return disk, false, err
	}
	defer f.Close()

	for t := tar.NewReader(f); ; {
		h, taken, err := c.nextInTar(t)
		if errors.Is(err, io.EOF) {
			return disk, plain, c.err()
		}
		if err != nil {
			return disk, false, fmt.Errorf("%w: %s: %w", ErrSource, at.path, err)
		}
		if !taken {
			continue
		}

		c.sums.use(h.Name)
		disk, plain = section{path: at.path, len: h.Size, member: memberName(h.Name)}, h.Typeflag == tar.TypeReg
		if disk.off, err = f.Seek(0, io.SeekCurrent); err != nil {
			return disk, false, err
		}

		for key := range h.PAXRecords {
			plain = plain && !strings.HasPrefix(key, "GNU.sparse.")
		}

		if !plain {
			disk.len = 0
		}
	}
}

// tarDisk reads the disk from a tar archive that can only be read sequentially.
type tarDisk struct {
	choice
	from io.Reader
	t    *tar.Reader
	disk io.Reader // nil before and after the disk
}

// Read returns io.EOF only when no second disk follows and the enclosing stream has ended without
// error, because its checksum comes last.
func (d *tarDisk) Read(p []byte) (int, error) {
	for {
		if d.disk != nil {
			if n, err := d.disk.Read(p); err != io.EOF {
				return n, err
			} else if n > 0 {
				return n, nil
			}
			d.disk = nil
		}

		h, taken, err := d.nextInTar(d.t)
		if err == io.EOF {
			_, err = io.Copy(io.Discard, d.from)
			return 0, cmp.Or(err, d.err(), io.EOF)
		} else if err != nil {
			return 0, err
		}

		if taken && len(d.found) == 1 {
			d.disk = d.sums.verifying(h.Name, d.t)
		}
	}
}

// zipFlagsKnown are the supported zip flags: the deflate options, sizes after the content, and
// UTF-8 names (APPNOTE.TXT, section 4.4.4). Three of the other flags indicate encryption.
const zipFlagsKnown = 0x2 | 0x4 | 0x8 | 0x800

// zipDirectoryMax limits the bytes of a zip archive's list of files, which is kept in memory. It
// allows several thousand files.
const zipDirectoryMax = 1 << 20

// limitedReaderAt fails once more than left bytes have been requested.
type limitedReaderAt struct {
	io.ReaderAt
	left int64
}

func (r *limitedReaderAt) ReadAt(p []byte, off int64) (int, error) {
	if r.left -= int64(len(p)); r.left < 0 {
		return 0, errors.New("the archive has too many files; unpack the disk first, with unzip")
	}
	return r.ReaderAt.ReadAt(p, off)
}

// inZip returns the content and the name of the disk in a zip archive.
func inZip(f opened, c choice) (io.Reader, string, error) {
	limited := &limitedReaderAt{f, zipDirectoryMax}
	z, err := zip.NewReader(limited, f.Size())
	if err != nil {
		return nil, "", err
	}

	limited.left = math.MaxInt64
	var disk *zip.File
	for _, f := range z.File {
		if c.accepts(f.Name, f.FileInfo()) {
			disk = f
		}
	}

	if err := c.err(); err != nil {
		return nil, "", err
	}
	if disk.Flags&^zipFlagsKnown != 0 || disk.Method != zip.Store && disk.Method != zip.Deflate {
		return nil, "", fmt.Errorf("%s is encrypted, or compressed with an unknown method; unpack the archive first, with unzip or 7z x", disk.Name)
	}

	for _, f := range z.File {
		if err := c.sums.collect(f.Name, f.FileInfo(), f.Open); err != nil {
			return nil, "", err
		}
	}

	r, err := disk.Open()
	return c.sums.verifying(disk.Name, r), c.found[0], err
}
