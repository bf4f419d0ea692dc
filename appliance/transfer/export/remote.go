package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
)

// Client reads recovery points through the admin API. *client.Client implements it.
type Client interface {
	Snapshot(ctx context.Context, group, point string) (api.Snapshot, error)
	PointRanges(ctx context.Context, group, point, volume string, off int64) (api.PointRanges, error)
	PointContent(ctx context.Context, group, point, volume string, off, n int64) (io.ReadCloser, error)
	PointContentWithState(ctx context.Context, group, point, volume string, off, n int64) (io.ReadCloser, error)
}

// SinkCloser is a Sink that must be closed after the export, whether or not it succeeded.
type SinkCloser interface {
	Sink
	io.Closer
}

// Moment writes an image of each volume of m, whose points are named point, to dir/VOLUME.ext, and
// returns the names of the files. create opens the sink for a file. If one export fails, no image
// remains.
func Moment(ctx context.Context, d Client, m api.Moment, point, dir, ext string, create func(file string) (SinkCloser, error),
	progress func(api.Progress)) (made []string, err error) {
	for _, p := range m.Points {
		for _, v := range p.Volumes {
			file := filepath.Join(dir, filepath.Base(v.Name+"."+ext))
			sink, err := create(file)
			if err == nil {
				err = errors.Join(Point(ctx, d, p.GroupID, point, v.Name, sink, progress), sink.Close())
			}

			if err != nil {
				for _, file := range made {
					err = errors.Join(err, os.Remove(file))
				}
				return nil, err
			}

			made = append(made, file)
		}
	}

	return made, nil
}

// Point copies the named volume at a recovery point to a sink. The daemon pins the point during the
// copy.
func Point(ctx context.Context, d Client, group, point, name string, to Sink, progress func(api.Progress)) error {
	return copyPoint(ctx, d, group, point, name, progress, func(src Source, v Volume, done func(int64)) error { return Run(ctx, src, v, to, done) })
}

// SalvagePoint is like Point, but uses Salvage.
func SalvagePoint(ctx context.Context, d Client, group, point, name string, to Sink, progress func(api.Progress)) (lost []Range, err error) {
	err = copyPoint(ctx, d, group, point, name, progress, func(src Source, v Volume, done func(int64)) (err error) {
		lost, err = Salvage(ctx, src, v, to, done)
		return err
	})
	return lost, err
}

func copyPoint(ctx context.Context, d Client, group, point, name string, progress func(api.Progress), run func(Source, Volume, func(int64)) error) error {
	p, err := d.Snapshot(ctx, group, point)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(p.Volumes, func(v api.SnapshotVolume) bool { return v.Name == name })
	if i < 0 {
		return fmt.Errorf("%w: volume %s in the point %s", api.ErrNotFound, name, point)
	}

	v, err := ParseVolume(p.Volumes[i].ID, p.Volumes[i].Size, p.Volumes[i].State)
	if err != nil {
		return err
	}

	if p.Volumes[i].Keyed {
		v.served = new(leaf.State)
	}

	report := func(n int64) {
		progress(api.Progress{What: "exporting " + name, Done: n, Total: v.Size, Unit: "bytes"})
	}

	// A name could move to another point during the export.
	label := p.Point.ExactLabel()
	err = run(pointSource{d, group, label, name, v.served}, v, report)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return api.Advise(err, "if the point has lost blocks, --salvage exports the rest")
	}
	if errors.Is(err, ErrMismatch) {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrDiffers, err), "weir verify compares both sides and names what differs")
	}
	return err
}

// pointSource reads a volume at a recovery point through the API.
type pointSource struct {
	d                    Client
	group, point, volume string
	served               *leaf.State // as in Volume
}

var _ Source = pointSource{}

func (s pointSource) Ranges(ctx context.Context, off int64) ([]Range, int64, error) {
	r, err := s.d.PointRanges(ctx, s.group, s.point, s.volume, off)
	var out []Range
	for _, x := range r.Items {
		out = append(out, Range{Off: x.Off, Len: x.Len})
	}
	return out, r.Next, err
}

func (s pointSource) Content(ctx context.Context, off, n int64) (io.ReadCloser, error) {
	if s.served == nil {
		return s.d.PointContent(ctx, s.group, s.point, s.volume, off, n)
	}

	stream, err := s.d.PointContentWithState(ctx, s.group, s.point, s.volume, off, n)
	if err != nil {
		return nil, err
	}
	return &stateReader{LimitedReader: io.LimitedReader{R: stream, N: n}, stream: stream, sum: s.served}, nil
}
