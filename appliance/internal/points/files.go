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
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
)

// filesKept is how long the file systems of a point stay open between requests. Opening them again means reading their journals
// again.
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

// use calls look with the file systems of a point, which replace those of any other point in the cache. Calls are serialized.
func (r *fileSystemCache) use(ctx context.Context, d *pointdev.Device, look func(*origin.Files) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.files == nil || r.mu.id != d.ID() || time.Now().After(r.mu.until) {
		files, err := pointdev.OpenFiles(ctx, d)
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

// volumeInPoint finds the volume of a group at a point. The name of the volume may be left out when the point has one.
func (s *Reader) volumeInPoint(ctx context.Context, group, point, volume string) (*pointdev.Device, error) {
	g, err := s.groups.Find(group)
	if err != nil {
		return nil, err
	}
	if volume == "" {
		ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
		defer cancel()
		id := g.Path.ID()
		p, err := cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], point)
		if err != nil {
			return nil, err
		}
		if len(p.Volumes) != 1 {
			return nil, fmt.Errorf("%w: the point has %d volumes: say which", api.ErrInvalid, len(p.Volumes))
		}
		volume = p.Volumes[0].Name
	}
	return g.PointDevice(volume, point)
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
	return out, err
}

func listPoint(ctx context.Context, d *pointdev.Device, files *origin.Files, path string, limit int) (api.PointFiles, error) {
	volume, _, _ := strings.Cut(d.Name, "@")
	out := api.PointFiles{Volume: volume, Path: path, FileSystem: files.FileSystem(), Complete: files.ReplayWarning() == "", Items: []api.PointFile{}}
	if out.FileSystem == "" {
		out.Notes = append(out.Notes, "no file system is known on the volume: open the point as a clone to look at it")
		return out, nil
	}
	if files.Unreplayed() {
		out.Notes = append(out.Notes, "NTFS is read without its log: what was changed in the last seconds before the point may be missing or old; a clone that is mounted shows all of it")
	}
	if why := files.ReplayWarning(); why != "" {
		out.Notes = append(out.Notes, "what was changed last may be missing or old: "+why+"; a clone that is mounted shows all of it")
	}
	if path == "/" {
		out.Notes = append(out.Notes, files.Unreadable()...)
	} else if why := files.PathWarning(path); why != "" {
		out.Notes = append(out.Notes, why)
	}
	list, ok, err := files.List(ctx, path)
	if err == nil && !ok {
		err = notInPoint("directory", path, d, files)
	}
	if err != nil {
		return out, err
	}
	if len(list) > limit {
		out.Omitted = len(list) - limit
		list = list[:limit]
	}
	for _, e := range list {
		out.Items = append(out.Items, api.PointFile{Name: e.Name, Path: e.Path, Type: e.Inode.Type.String(), Size: e.Inode.Size,
			Modified: e.Inode.Modified, Inode: e.Inode.Number})
	}
	return out, nil
}

// notInPoint returns the error for a missing path, with the reason why the path may exist on the machine nevertheless.
func notInPoint(what, path string, d *pointdev.Device, files *origin.Files) error {
	err := fmt.Errorf("%w: %s %q in %s", api.ErrNotFound, what, path, d.Name)
	if why := cmp.Or(files.PathWarning(path), files.ReplayWarning()); why != "" {
		return api.Advise(fmt.Errorf("%w: %s", err, why), "open the point as a clone, mount it, and look there")
	}
	return err
}

// PointFile implements admin.PointFiles.
func (s *Reader) PointFile(ctx context.Context, group, point, volume, path string) (admin.FileContent, error) {
	d, err := s.volumeInPoint(ctx, group, point, volume)
	if err != nil {
		return nil, err
	}
	files, err := pointdev.OpenFiles(ctx, d) // not from the cache, because the content is read while others browse
	if err != nil {
		return nil, err
	}
	f, err := files.Find(ctx, path)
	switch {
	case err != nil:
		return nil, err
	case f == nil:
		return nil, notInPoint("file", path, d, files)
	case f.Inode.Type != fs.File:
		return nil, fmt.Errorf("%w: %s is of type %s, and only files have content", api.ErrInvalid, path, f.Inode.Type)
	}
	c, err := f.Content()
	if errors.Is(err, origin.ErrUnreadable) {
		return nil, api.Advise(fmt.Errorf("%w: %s: %w", api.ErrUnsupported, path, err), "open the point as a clone, mount it, and read the file there")
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}
