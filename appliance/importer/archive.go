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
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/diskimage"
)

// besideDisks are the endings of what lies beside a disk in an archive: an appliance's description, sums, notes.
var besideDisks = []string{".ovf", ".mf", ".cert", ".nvram", ".txt", ".md", ".json", ".xml", ".yaml", ".yml", ".sha256", ".sha512", ".md5", ".asc", ".sig", ".vbox", ".vmx"}

const (
	noteBytesMax = 64 << 10 // of a file without an ending that is taken for a README or the like
	namesMax     = 8        // of disks that an error lists
)

// Split takes ARCHIVE/NAME, which stands for one of the files in an archive, apart. Of any other path member is "".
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

// choice finds the disk among the files of an archive: the one that is asked for, or the only one.
type choice struct {
	archive, member string
	found           []string
}

// takes reports whether a file may be the disk, by its name: its content is looked at when there is but one.
func (c *choice) takes(name string, info fs.FileInfo) bool {
	name = path.Clean("/" + name)[1:]
	ext := strings.ToLower(path.Ext(name))
	beside := slices.Contains(besideDisks, ext) || strings.HasPrefix(path.Base(name), ".") || ext == "" && info.Size() < noteBytesMax
	if !info.Mode().IsRegular() || c.member == "" && beside || c.member != "" && c.member != name {
		return false
	}
	if len(c.found) < namesMax {
		c.found = append(c.found, name)
	}
	return true
}

// err says, when all files were seen, why there is not one disk.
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

// openArchive opens the disk that an archive holds. One that lies there as it is, is read in its place; else it is unpacked on the way.
func (o Options) openArchive(ctx context.Context, at section, found *diskimage.Format, member string) (Source, error) {
	if found.Name == diskimage.Tar {
		inside, plain, err := inTar(at, member)
		if err != nil {
			return nil, err
		}
		format, err := inside.format()
		if err != nil {
			return nil, err
		}
		if plain && (format == nil || format.Kind == diskimage.Image) {
			return o.openFormat(ctx, inside, format)
		}
	}
	return o.openPacked(ctx, at.path, found, func() (io.ReadCloser, error) { return unpack(ctx, at, found, member) })
}

// inTar finds the disk in a tar archive, an OVA for example. It is plain unless tar has left out its holes.
func inTar(at section, member string) (disk section, plain bool, err error) {
	f, err := at.open()
	if err != nil {
		return disk, false, err
	}
	defer f.Close()
	c := choice{archive: at.path, member: member}
	for t := tar.NewReader(f); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return disk, plain, c.err()
		}
		if err != nil {
			return disk, false, fmt.Errorf("%w: %s: %w", ErrSource, at.path, err)
		}
		if !c.takes(h.Name, h.FileInfo()) {
			continue
		}
		disk, plain = section{path: at.path, len: h.Size}, h.Typeflag == tar.TypeReg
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

// tarDisk is the disk of a tar archive that is read from its beginning to its end.
type tarDisk struct {
	choice
	from io.Reader
	t    *tar.Reader
}

// Read tells the end of the disk only when no other one follows, and what the archive came out of has ended well: its checksum is last.
func (d *tarDisk) Read(p []byte) (int, error) {
	for inDisk := len(d.found) == 1; ; {
		if inDisk {
			if n, err := d.t.Read(p); err != io.EOF {
				return n, err
			} else if n > 0 {
				return n, nil
			}
		}
		h, err := d.t.Next()
		if err == io.EOF {
			_, err = io.Copy(io.Discard, d.from)
			return 0, cmp.Or(err, d.err(), io.EOF)
		} else if err != nil {
			return 0, err
		}
		inDisk = d.takes(h.Name, h.FileInfo()) && len(d.found) == 1
	}
}

// zipFlagsKnown are the options of deflate, sizes after the content, and names in UTF-8 (APPNOTE.TXT, section 4.4.4). Of the others
// three say that a file is encrypted.
const zipFlagsKnown = 0x2 | 0x4 | 0x8 | 0x800

// inZip returns the content of the disk in a zip archive.
func inZip(f opened, c choice) (io.Reader, error) {
	z, err := zip.NewReader(f, f.Size())
	if err != nil {
		return nil, err
	}
	var disk *zip.File
	for _, f := range z.File {
		if c.takes(f.Name, f.FileInfo()) {
			disk = f
		}
	}
	if err := c.err(); err != nil {
		return nil, err
	}
	if disk.Flags&^zipFlagsKnown != 0 || disk.Method != zip.Store && disk.Method != zip.Deflate {
		return nil, fmt.Errorf("%s is encrypted, or packed in a way that is not known; unpack the archive first, with unzip or 7z x", disk.Name)
	}
	return disk.Open()
}
