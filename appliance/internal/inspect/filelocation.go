package inspect

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/target"
)

// FilePlace implements admin.Places.
func (s *Inspector) FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error) {
	_, d, name, err := s.explained(volume)
	if err != nil {
		return api.FilePlace{}, err
	}
	files, err := pointdev.OpenFiles(ctx, d)
	if err != nil {
		return api.FilePlace{}, err
	}
	f, err := files.Find(ctx, path)
	if err != nil {
		return api.FilePlace{}, err
	}
	if f == nil {
		return api.FilePlace{}, fmt.Errorf("%w: file %q on %s (%s)", api.ErrNotFound, path, volume, orNothing(files.FileSystem()))
	}
	out := api.FilePlace{Volume: name, Path: f.Path, Inode: f.Inode.Number, Type: f.Inode.Type.String(), Size: f.Inode.Size}
	for _, r := range f.Runs() {
		out.Runs = append(out.Runs, api.FileRun{FileOffset: r.File, Range: api.Range{Off: r.Off, Len: r.Len}})
	}
	return out, nil
}

func orNothing(fileSystem string) string {
	if fileSystem == "" {
		return "no file system is known on it"
	}
	return fileSystem
}

// readTree reads the files that lie in ranges of a volume or a point; with first above 0, in the first so many parts of them.
func readTree(ctx context.Context, d target.Device, ranges []target.Range, first int) (*origin.Tree, error) {
	t, err := origin.ReadRanges(ctx, pointdev.NewReadAhead(d), d.Size(), ranges, first)
	if err != nil {
		return nil, fmt.Errorf("file system: %w", err)
	}
	return t, nil
}
