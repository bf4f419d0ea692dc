package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/machine/attach"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/points/pointdev"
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
		id     [16]byte
		files  *fileSystems
		expiry *time.Timer
	}
}

// use calls look with the file systems of a point, which then replace those of any other point in
// the cache. They are out of the cache meanwhile, so that no call waits for another.
func (r *fileSystemCache) use(ctx context.Context, d *guestVolume, look func(*origin.Files) error) (err error) {
	files := r.take(d.ID())
	if files == nil {
		if files, err = d.openFiles(ctx); err != nil {
			return err
		}
	}

	files.reads = ctx
	err = look(files.Files)
	if ctx.Err() == nil { // the call may have been stopped to free memory
		r.put(d.ID(), files)
	}
	return err
}

func (r *fileSystemCache) take(id [16]byte) (files *fileSystems) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.id == id {
		files, r.mu.files = r.mu.files, nil
	}
	return files
}

func (r *fileSystemCache) put(id [16]byte, files *fileSystems) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.mu.id, r.mu.files = id, files
	if r.mu.expiry == nil {
		r.mu.expiry = time.AfterFunc(filesKept, r.forget)
	}
	r.mu.expiry.Reset(filesKept)
}

func (r *fileSystemCache) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.files = nil
}

// guestVolume is a volume at a point, with the other volumes of that point, which its file systems
// may mount.
type guestVolume struct {
	*pointdev.Device
	others    []*pointdev.Device
	advice    string // for files that only a kernel can read
	info      *rpc.PointInfo
	names     volumeNames
	reference string // GROUP/VOLUME@POINT, for printed commands
}

// volumeNames selects a volume of a point. Group and Point are only for messages.
type volumeNames struct {
	Group  string `json:"group"`
	Point  string `json:"point"`
	Volume string `json:"volume"`
}

// pathInput is the input of the queries about a path in one point.
type pathInput struct {
	volumeNames
	Path          []byte `json:"path"`
	Limit         int    `json:"limit,omitempty"`
	IgnoreJournal bool   `json:"ignore_journal,omitempty"`
	Off           int64  `json:"off,omitempty"`
	Len           int64  `json:"len,omitempty"`
}

// Handlers returns the queries that a node answers for the Reader of a gateway.
func (s *Reader) Handlers() []nodequery.Handler {
	return []nodequery.Handler{s.listQuery().Handler(), fileQuery.Handler(), archiveQuery.Handler(), s.searchQuery().Handler()}
}

// endReadsWith makes the reads of all disks fail when ctx ends.
func (d *guestVolume) endReadsWith(ctx context.Context) {
	for _, disk := range d.disks() {
		disk.EndReadsWith(ctx)
	}
}

func (d *guestVolume) disks() []*pointdev.Device {
	return append([]*pointdev.Device{d.Device}, d.others...)
}

// fileSystems are those of a guestVolume.
type fileSystems struct {
	*origin.Files
	reads context.Context // no disk can be read once it has ended
}

func (d *guestVolume) openFiles(ctx context.Context) (_ *fileSystems, err error) {
	files := &fileSystems{reads: ctx}
	var disks []layout.Disk
	for _, x := range d.disks() {
		name, _, _ := strings.Cut(x.Name, "@")
		view := nodequery.Stoppable(pointdev.NewReadAhead(x), func() error { return files.reads.Err() })
		disks = append(disks, layout.Disk{View: view, Name: name, Size: x.Size()})
	}

	files.Files, err = origin.OpenMachine(ctx, disks)
	return files, err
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
	return openVolume(s.cluster, p, volumeNames{Group: group, Point: point, Volume: volume})
}

// volumeOfQuery is volumeInPoint at the node.
func volumeOfQuery(ctx context.Context, r nodequery.Request, names volumeNames) (*guestVolume, error) {
	p, err := r.Point(ctx, 0)
	if err != nil {
		return nil, err
	}
	return openVolume(r.Cluster, p, names)
}

func onlyVolume(p *rpc.PointInfo) (string, error) {
	if len(p.Volumes) != 1 {
		return "", fmt.Errorf("%w: the point has %d volumes, so the request must name one", api.ErrInvalid, len(p.Volumes))
	}
	return p.Volumes[0].Name, nil
}

func openVolume(c *cluster.Client, p *rpc.PointInfo, names volumeNames) (*guestVolume, error) {
	named, err := pointdev.At(c.Calls, p, names.Volume, names.Point)
	if err != nil {
		return nil, err
	}

	reference := names.Group + "/" + named.Name
	d := &guestVolume{Device: named, info: p, names: names, reference: reference, advice: attach.MountClone(reference)}
	for _, v := range p.Volumes {
		if other, err := pointdev.At(c.Calls, p, v.Name, names.Point); err == nil && other.Name != named.Name { // not one in its first sync
			d.others = append(d.others, other)
		}
	}

	for _, disk := range d.disks() {
		disk.UseNode(c.LocalNode)
	}
	return d, nil
}

// PointFiles implements admin.PointFiles.
func (s *Reader) PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error) {
	d, err := s.volumeInPoint(ctx, group, point, volume)
	if err != nil {
		return api.PointFiles{}, err
	}
	return s.listQuery().Ask(ctx, s.cluster, pathInput{volumeNames: d.names, Path: []byte(path), Limit: limit}, nil, d.Point)
}

func (s *Reader) listQuery() nodequery.Query[pathInput, api.PointFiles] {
	return nodequery.Query[pathInput, api.PointFiles]{Name: "list", Run: s.listAtNode}
}

func (s *Reader) listAtNode(ctx context.Context, r nodequery.Request, in pathInput) (out api.PointFiles, _ nodequery.Content, _ error) {
	d, err := volumeOfQuery(ctx, r, in.volumeNames)
	if err != nil {
		return out, nil, err
	}

	path := string(in.Path)
	err = s.files.use(ctx, d, func(files *origin.Files) error {
		out, err = listPoint(ctx, d, files, cmp.Or(path, "/"), max(in.Limit, 0))
		return err
	})
	out.Point = in.Point
	return out, nil, d.explain("ls", path, err)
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
	d.endReadsWith(ctx)
	systems, err := d.openFiles(ctx)
	if err != nil {
		return openedPath{}, err
	}

	files := systems.Files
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
func (s *Reader) PointFile(ctx context.Context, in calls.ReadPointFileIn) (io.ReadCloser, int64, error) {
	d, err := s.volumeInPoint(ctx, in.Group, in.Point, in.Volume)
	if err != nil {
		return nil, 0, err
	}

	input := pathInput{volumeNames: d.names, Path: []byte(in.Path), IgnoreJournal: in.IgnoreJournal, Off: in.Off, Len: in.Len}
	if s.cluster.LocalNode != nil {
		part, err := openFilePart(ctx, d, input)
		if err != nil {
			return nil, 0, err
		}
		return admin.NewContentReader(ctx, part.file, part.off, part.n), part.n, nil
	}

	n, content, err := fileQuery.Open(ctx, s.cluster, input, d.Point)
	return content, n, err
}

// fileQuery returns the length of a part of a file, and its content.
var fileQuery = nodequery.Query[pathInput, int64]{Name: "file", Run: fileAtNode}

func fileAtNode(ctx context.Context, r nodequery.Request, in pathInput) (int64, nodequery.Content, error) {
	d, err := volumeOfQuery(ctx, r, in.volumeNames)
	if err != nil {
		return 0, nil, err
	}

	part, err := openFilePart(ctx, d, in)
	return part.n, part.write, err
}

// filePart is the n bytes at off of a file.
type filePart struct {
	file   admin.FileContent
	off, n int64
}

func openFilePart(ctx context.Context, d *guestVolume, in pathInput) (filePart, error) {
	file, err := openFile(ctx, d, string(in.Path), in.IgnoreJournal)
	if err != nil {
		return filePart{}, err
	}

	off, n, err := calls.Part{Off: in.Off, Len: in.Len}.Within(file.Size())
	return filePart{file, off, n}, err
}

// fileStepBytes is how much of a file a node reads at a time.
const fileStepBytes = 1 << 20

// write implements nodequery.Content.
func (p filePart) write(w io.Writer) error {
	buffer := make([]byte, min(p.n, fileStepBytes))
	for done := int64(0); done < p.n; done += fileStepBytes {
		step := buffer[:min(p.n-done, fileStepBytes)]
		if err := p.file.ReadAt(step, p.off+done); err != nil {
			return err
		}
		if _, err := w.Write(step); err != nil {
			return err
		}
	}
	return nil
}

func openFile(ctx context.Context, d *guestVolume, path string, ignoreJournal bool) (admin.FileContent, error) {
	opened, err := openPath(ctx, d, path, ignoreJournal)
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
