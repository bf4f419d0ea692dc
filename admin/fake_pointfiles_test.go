package admin

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

func (f *fake) PointFiles(_ context.Context, _, point, volume, path string, limit int) (api.PointFiles, error) {
	if path == "/gone" {
		return api.PointFiles{}, fmt.Errorf("%w: directory %q", api.ErrNotFound, path)
	}
	return api.PointFiles{
		Volume:     volume,
		Point:      point,
		Path:       path,
		FileSystem: "ext4",
		Omitted:    limit,
		Items:      []api.PointFile{{Name: "a", Path: path + "/a", Type: "file", Size: 5}},
	}, nil
}

// textFile is a file that holds its own path.
type textFile string

func (t textFile) Size() int64 { return int64(len(t)) }

func (t textFile) ReadAt(p []byte, off int64) error {
	copy(p, t[off:])
	return nil
}

func (f *fake) PointFile(ctx context.Context, in calls.ReadPointFileIn) (io.ReadCloser, int64, error) {
	if in.Path == "/sealed" {
		return nil, 0, fmt.Errorf("%w: it is encrypted", api.ErrUnsupported)
	}
	file := textFile(in.Path)
	off, n, err := in.Within(file.Size())
	return NewContentReader(ctx, file, off, n), n, err
}

func (f *fake) PointArchive(_ context.Context, in calls.ReadPointArchiveIn, begin func(string) io.Writer) error {
	if in.Path == "/gone" {
		return fmt.Errorf("%w: file %q", api.ErrNotFound, in.Path)
	}
	_, err := io.WriteString(begin("top"), in.Path)
	if in.Path == "/failing" {
		err = io.ErrClosedPipe
	}
	return err
}

func (f *fake) FindFile(_ context.Context, in calls.FindFileIn, _ func(api.Progress)) (api.FileSearch, error) {
	return api.FileSearch{Volume: in.Volume, Path: in.Path, Versions: []api.FileVersion{}, Notes: []string{}}, nil
}

func (f *fake) SnapshotAt(_ context.Context, group string, t time.Time, _ bool) (api.Snapshot, error) {
	return api.Snapshot{Group: group, Time: t, KeptBy: "rule"}, nil
}

func (f *fake) AssembleSnapshot(ctx context.Context, group string, t time.Time, _ func(api.Progress)) (api.Snapshot, error) {
	return f.SnapshotAt(ctx, group, t, false)
}

func (f *fake) JournalActivity(_ context.Context, _ string, _ time.Time, _ time.Duration, steps int) ([]api.JournalStep, error) {
	return make([]api.JournalStep, steps), nil
}

func (f *fake) NameSnapshot(_ context.Context, group, _ string, in api.SnapshotName) (api.Snapshot, error) {
	return api.Snapshot{Group: group, Name: in.Name, KeptBy: "name", Volumes: []api.SnapshotVolume{}}, nil
}
