package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/transfer/filetree"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
)

// PointArchive implements admin.PointFiles.
func (s *Reader) PointArchive(ctx context.Context, in calls.ReadPointArchiveIn, begin func(name string) io.Writer) error {
	d, err := s.volumeInPoint(ctx, in.Group, in.Point, in.Volume)
	if err != nil {
		return err
	}

	release, err := s.pins.Pin(ctx, "files of "+d.Name, d.Point)
	if err != nil {
		return err
	}
	defer release()

	if s.cluster.LocalNode == nil {
		input := pathInput{volumeNames: d.names, Path: []byte(in.Path), IgnoreJournal: in.IgnoreJournal}
		head, archive, err := archiveQuery.Open(ctx, s.cluster, input, d.Point)
		if err != nil {
			return err
		}
		defer archive.Close()

		if !head.IsImage {
			_, err := io.Copy(begin(string(head.Name)), archive)
			return err
		}
	}

	opened, err := openPath(ctx, d, in.Path, in.IgnoreJournal)
	if err != nil {
		return err
	}
	if opened.image != nil {
		return s.archiveImage(ctx, d, opened.image, begin)
	}

	name := d.topName(opened.file)
	return writeArchive(ctx, begin(name), opened.files, opened.file, name)
}

// archiveHead is the result of archiveQuery, whose content is the archive.
type archiveHead struct {
	Name []byte `json:"name"` // of the top entry

	// IsImage is set, and there is no content, if the path is a logical volume. The gateway reads
	// that itself, because it often has most of the blocks.
	IsImage bool `json:"is_image"`
}

var archiveQuery = nodequery.Query[pathInput, archiveHead]{Name: "archive", Run: archiveAtNode}

func archiveAtNode(ctx context.Context, r nodequery.Request, in pathInput) (archiveHead, nodequery.Content, error) {
	d, err := volumeOfQuery(ctx, r, in.volumeNames)
	if err != nil {
		return archiveHead{}, nil, err
	}

	opened, err := openPath(ctx, d, string(in.Path), in.IgnoreJournal)
	if err != nil || opened.image != nil {
		return archiveHead{IsImage: true}, nil, err
	}

	name := d.topName(opened.file)
	write := func(w io.Writer) error { return writeArchive(ctx, w, opened.files, opened.file, name) }
	return archiveHead{Name: []byte(name)}, write, nil
}

// topName returns the name of an archive's top entry.
func (d *guestVolume) topName(top *origin.FileAt) string {
	if strings.HasSuffix(top.Path, "/") { // the root of a file system has no name
		volume, _, _ := strings.Cut(d.Name, "@")
		return volume
	}
	return path.Base(top.Path)
}

// writeArchive writes the tree at top to out, under the given name.
func writeArchive(ctx context.Context, out io.Writer, files *origin.Files, top *origin.FileAt, name string) error {
	a := &archiver{out: filetree.NewWriter(out), top: name, linked: map[origin.FileID]string{}}
	if err := files.Walk(ctx, top, a); err != nil {
		return err
	}
	return a.out.Close()
}

// archiver converts the files of a guest into the entries of an archive.
type archiver struct {
	out    *filetree.Writer
	top    string
	linked map[origin.FileID]string // the first entry of each file that has several names
}

// Skip implements origin.Visitor.
func (a *archiver) Skip(p string, why error) { a.out.Skip(fmt.Sprintf("%q: %v", p, why)) }

// Visit implements origin.Visitor.
func (a *archiver) Visit(name string, file *origin.FileAt) error {
	if file.Inode.Unix.Mode&fs.ModeType == fs.ModeSocket {
		return nil // tar has no type for sockets, and only the program that listens on one can create it
	}

	e := entryOf(file.Inode)
	e.Path = path.Join(a.top, name)
	if first, ok := a.linked[file.ID()]; ok {
		e.Type, e.Link = filetree.HardLink, first
		return a.out.Add(e, nil)
	}

	content, err := addContent(&e, file)
	if err != nil {
		return err
	}

	if e.Xattrs, err = file.Xattrs(); errors.Is(err, origin.ErrUnreadable) {
		a.Skip(file.Path, fmt.Errorf("its extended attributes %w", err))
	} else if err != nil {
		return err
	}

	if e.Type != filetree.Dir && file.Inode.Links > 1 {
		a.linked[file.ID()] = e.Path
	}
	return a.out.Add(e, content)
}

// entryOf returns an inode's metadata. Files from NTFS have no owner and no mode, and so are
// private to root.
func entryOf(ino *fs.Inode) filetree.Entry {
	u := ino.Unix
	e := filetree.Entry{
		Mode:     uint32(u.Mode &^ fs.ModeType),
		UID:      u.UID,
		GID:      u.GID,
		Major:    u.Major,
		Minor:    u.Minor,
		Modified: ino.Modified,
		Accessed: ino.Accessed,
	}

	if u.Mode == 0 {
		if e.Mode = 0o600; ino.Type == fs.Dir {
			e.Mode = 0o700
		}
	}

	return e
}

var specialTypes = map[uint16]filetree.Type{
	fs.ModeChar:  filetree.CharDevice,
	fs.ModeBlock: filetree.BlockDevice,
	fs.ModeFIFO:  filetree.FIFO,
}

// addContent sets the type of e and the fields that depend on it, and returns the content of a
// regular file.
func addContent(e *filetree.Entry, file *origin.FileAt) (content *origin.Content, err error) {
	switch file.Inode.Type {
	case fs.Dir:
		e.Type = filetree.Dir
	case fs.Symlink:
		e.Type = filetree.Symlink
		e.Link, err = file.Readlink()
	case fs.File:
		if content, err = file.Content(); err == nil {
			e.Type, e.Size, e.Data = filetree.File, content.Size(), content.DataRanges()
		}
	default:
		if e.Type = specialTypes[file.Inode.Unix.Mode&fs.ModeType]; e.Type == 0 {
			err = fmt.Errorf("%w: its type is unknown", origin.ErrUnreadable)
		}
	}

	return content, err
}
