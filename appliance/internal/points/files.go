package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/appliance/machine/attach"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/replicate/rpc"
)

// filesKept is how long the file systems of a point stay open between requests. Opening them again
// means reading their journals again.
const filesKept = 2 * time.Minute

// fileSystemCache holds the file systems of the most recently browsed point.
type fileSystemCache struct {
	mu struct {
		sync.Mutex
		id    [16]byte
		files *origin.Files
		until time.Time
	}
}

// use calls look with the file systems of a point, which replace those of any other point in the
// cache. Calls are serialized.
func (r *fileSystemCache) use(ctx context.Context, d *guestVolume, look func(*origin.Files) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.mu.files == nil || r.mu.id != d.ID() || time.Now().After(r.mu.until) {
		files, err := d.openFiles(ctx)
		if err != nil {
			return err
		}
		r.mu.id, r.mu.files = d.ID(), files
		time.AfterFunc(filesKept, r.forget)
	}

	r.mu.until = time.Now().Add(filesKept)
	return look(r.mu.files)
}

// forget empties the cache if it has expired, and otherwise schedules the next check.
func (r *fileSystemCache) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if left := time.Until(r.mu.until); r.mu.files != nil && left > 0 {
		time.AfterFunc(left, r.forget)
		return
	}
	r.mu.files = nil
}

// guestVolume is a volume at a point, with the other volumes of that point, which its file systems
// may mount.
type guestVolume struct {
	*pointdev.Device
	others    []*pointdev.Device
	advice    string // for files that only a kernel can read
	info      *rpc.PointInfo
	reference string // GROUP/VOLUME@POINT, for printed commands
}

func (d *guestVolume) disks() []*pointdev.Device {
	return append([]*pointdev.Device{d.Device}, d.others...)
}

func (d *guestVolume) openFiles(ctx context.Context) (*origin.Files, error) {
	var disks []layout.Disk
	for _, x := range d.disks() {
		name, _, _ := strings.Cut(x.Name, "@")
		disks = append(disks, layout.Disk{View: pointdev.NewReadAhead(x), Name: name, Size: x.Size()})
	}
	return origin.OpenMachine(ctx, disks)
}

// explain adds advice to the error for a path that is ambiguous, or below a mount that cannot be
// resolved. command is ls or get.
func (d *guestVolume) explain(command, path string, err error) error {
	if ambiguous, ok := errors.AsType[*origin.AmbiguousError](err); ok {
		return pointdev.AdviseChoices(path, ambiguous, "weir", "snapshot", command, d.reference)
	}
	if errors.As(err, new(*origin.MountError)) {
		return api.Advise(fmt.Errorf("%w: %q in %s: %w", api.ErrNotFound, path, d.Name, err), "%s", d.advice)
	}
	return err
}

// volumeInPoint finds the volume of a group at a point. The name of the volume may be left out when
// the point has one.
func (s *Reader) volumeInPoint(ctx context.Context, group, point, volume string) (*guestVolume, error) {
	if _, err := s.cluster.Up(); err != nil {
		return nil, err
	}

	p, err := s.findPoint(ctx, group, point)
	if err != nil {
		return nil, err
	}

	if volume == "" {
		if volume, err = onlyVolume(p); err != nil {
			return nil, err
		}
	}
	return s.guestVolume(p, group, point, volume)
}

func onlyVolume(p *rpc.PointInfo) (string, error) {
	if len(p.Volumes) != 1 {
		return "", fmt.Errorf("%w: the point has %d volumes, so the request must name one", api.ErrInvalid, len(p.Volumes))
	}
	return p.Volumes[0].Name, nil
}

// guestVolume opens a volume of p. group and point are the names of p for messages.
func (s *Reader) guestVolume(p *rpc.PointInfo, group, point, volume string) (*guestVolume, error) {
	named, err := pointdev.At(s.cluster.Calls, p, volume, point)
	if err != nil {
		return nil, err
	}

	reference := group + "/" + named.Name
	d := &guestVolume{Device: named, info: p, reference: reference, advice: attach.MountClone(reference)}
	for _, v := range p.Volumes {
		if other, err := pointdev.At(s.cluster.Calls, p, v.Name, point); err == nil && other.Name != named.Name { // not one in its first sync
			d.others = append(d.others, other)
		}
	}

	return d, nil
}

// PointFiles implements admin.PointFiles.
func (s *Reader) PointFiles(ctx context.Context, group, point, volume, path string, limit int) (out api.PointFiles, err error) {
	d, err := s.volumeInPoint(ctx, group, point, volume)
	if err != nil {
		return out, err
	}
	err = s.files.use(ctx, d, func(files *origin.Files) error {
		out, err = listPoint(ctx, d, files, cmp.Or(path, "/"), limit)
		return err
	})
	out.Point = point
	return out, d.explain("ls", path, err)
}

func listPoint(ctx context.Context, d *guestVolume, files *origin.Files, path string, limit int) (api.PointFiles, error) {
	volume, _, _ := strings.Cut(d.Name, "@")
	out := api.PointFiles{
		Volume:     volume,
		FileSystem: files.FileSystem(),
		Complete:   files.ReplayWarning() == "",
		Items:      []api.PointFile{},
	}

	path, err := pointdev.GuestPath(ctx, files, path)
	if out.Path = api.EscapePath(path); err != nil {
		return out, err
	}

	if out.FileSystem == "" {
		out.Notes = append(out.Notes, "This disk has no file system that Weir can read. Mount a clone of the point to see its files.")
		return out, nil
	}

	if why := files.ReplayWarning(); why != "" {
		out.Notes = append(out.Notes, "The latest changes to a file system may be missing: "+why+". A mounted clone shows them.")
	}
	if path == "/" && files.SeveralSystems() {
		out.Notes = append(out.Notes, "This volume holds several systems or VM disks. Start a path with the name of a directory below, as in NAME:/etc.")
	}

	if path == "/" {
		out.Notes = append(out.Notes, files.Unreadable()...)
	} else if why := files.PathWarning(path); why != "" {
		out.Notes = append(out.Notes, why)
	}

	list, err := files.List(ctx, path)
	if err == nil && list == nil {
		err = notInPoint("directory", path, d, files)
	}
	if err != nil {
		return out, err
	}

	out.Complete, out.Unreplayed, out.Omitted = out.Complete && !list.Partial, list.Unreplayed, max(len(list.Entries)-limit, 0)
	for _, e := range list.Entries[:len(list.Entries)-out.Omitted] {
		out.Items = append(out.Items, describeEntry(e))
	}

	return out, nil
}

func describeEntry(e origin.Entry) api.PointFile {
	f := api.PointFile{
		Name:   api.EscapePath(e.Name),
		Path:   api.EscapePath(e.Path),
		Target: api.EscapePath(e.Target),
		Type:   e.Inode.Type.String(),
		Size:   e.Inode.Size,
		Inode:  e.Inode.Number,
	}

	if year := e.Inode.Modified.Year(); year >= 0 && year <= 9999 { // JSON has no other years
		f.Modified = e.Inode.Modified
	}
	if u := e.Inode.Unix; u.Mode != 0 {
		f.Mode, f.ModeText, f.UID, f.GID, f.Links = fmt.Sprintf("%04o", u.Mode&^fs.ModeType), u.ModeText(), &u.UID, &u.GID, e.Inode.Links
	}
	return f
}

// notInPoint returns the error for a missing path, with the reason why the path may exist on the
// machine nevertheless.
func notInPoint(what, path string, d *guestVolume, files *origin.Files) error {
	err := fmt.Errorf("%w: %s %q in %s", api.ErrNotFound, what, path, d.Name)
	if why := cmp.Or(files.PathWarning(path), files.ReplayWarning()); why != "" {
		return api.Advise(fmt.Errorf("%w: %s", err, why), "%s", d.advice)
	}
	return err
}

// openedPath is either a file with its file systems, or a logical volume.
type openedPath struct {
	files *origin.Files
	file  *origin.FileAt
	image *layout.Image
}

// openPath finds a file or a logical volume that can be read. It does not use the cache, because
// the content is read while others browse.
func openPath(ctx context.Context, d *guestVolume, path string, ignoreJournal bool) (openedPath, error) {
	files, err := d.openFiles(ctx)
	if err != nil {
		return openedPath{}, err
	}
	if image, err := d.findImage(files, path); image != nil || err != nil {
		return openedPath{image: image}, err
	}

	files.IgnoreJournal = ignoreJournal
	if path, err = pointdev.GuestPath(ctx, files, cmp.Or(path, "/")); err != nil {
		return openedPath{}, err
	}

	f, err := files.Find(ctx, path)
	if f == nil {
		if err := d.explain("get", path, err); err != nil {
			return openedPath{}, err
		}
		return openedPath{}, notInPoint("file", path, d, files)
	}
	if err = f.Check(); err == nil {
		return openedPath{files: files, file: f}, nil
	}

	advice := d.advice
	if errors.Is(err, origin.ErrJournal) {
		advice = api.Steps(advice, "Or add --ignore-journal, and check the files that were changed shortly before the point.")
	}
	return openedPath{}, api.Advise(api.Unsupported(fmt.Errorf("%q %w", path, err)), "%s", advice)
}

// PointFile implements admin.PointFiles.
func (s *Reader) PointFile(ctx context.Context, in calls.ReadPointFileIn) (admin.FileContent, error) {
	d, err := s.volumeInPoint(ctx, in.Group, in.Point, in.Volume)
	if err != nil {
		return nil, err
	}

	opened, err := openPath(ctx, d, in.Path, in.IgnoreJournal)
	if err != nil {
		return nil, err
	}
	if opened.image != nil {
		return opened.image, nil
	}

	f := opened.file
	if f.Inode.Type != fs.File {
		return nil, api.Advise(fmt.Errorf("%w: %q is of type %s, and only files have content", api.ErrInvalid, f.Path, f.Inode.Type),
			"add --tar to get it as an archive")
	}

	return f.Content()
}
