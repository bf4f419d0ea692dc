package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// TopFiles implements admin.TopFiler. It maps ranges to files by the volume's current content, so
// the cost of a moved or deleted file is attributed to whatever occupies its blocks now.
func (s *Inspector) TopFiles(ctx context.Context, volume string, limit int) (api.TopFiles, error) {
	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return api.TopFiles{}, err
	}
	if g.Shipper == nil {
		return api.TopFiles{}, api.Advise(fmt.Errorf("%w: nothing is sent with replication off", api.ErrConflict), "start with --replication on")
	}

	out := api.TopFiles{Volume: v.Name(), Since: g.Shipper.Since()}
	spent, rest := g.Shipper.ChunkCosts(v.ID())
	places := make([]target.Range, len(spent))
	for i, x := range spent {
		places[i] = target.Range{Off: x.Off, Len: x.Len}
	}

	tree, err := readTree(ctx, v, places, 0)
	if err != nil {
		return out, err
	}

	if tree.FileSystem() == "" {
		out.Notes = append(out.Notes, "no file system was recognized on the volume, so no files can be named")
	} else if !tree.Complete {
		out.Notes = append(out.Notes, "the file system is damaged, or has too many files or too long a journal to examine")
	}

	t := topCount{files: map[*origin.File]*topSum{}, regions: map[fs.Region]*topSum{}}
	for _, x := range spent {
		out.Wire, out.Changed = out.Wire+x.Wire, out.Changed+x.Changed
		t.add(tree, x)
	}

	out.Wire, out.Changed, out.Forgotten = out.Wire+rest.Wire, out.Changed+rest.Changed, rest.Wire
	t.describe(&out, limit)
	return out, nil
}

// topSum is the replication cost of one file or region.
type topSum struct {
	wire, changed int64
	classes       [classify.NumClasses]int64
}

// topCount sums the cost of chunks by file and region.
type topCount struct {
	files   map[*origin.File]*topSum
	regions map[fs.Region]*topSum
}

// add divides the cost of a range among the files and regions in it, in proportion to their length.
func (t *topCount) add(tree *origin.Tree, x codec.ChunkCost) {
	share := func(sum, to int64) int64 { return int64(float64(sum) * (float64(to) / float64(x.Len))) }
	tree.SplitByOrigin(x.Off, x.Len, func(o origin.Origin, off, n int64) {
		at := off - x.Off
		wire, changed := share(x.Wire, at+n)-share(x.Wire, at), share(x.Changed, at+n)-share(x.Changed, at)
		s := t.sum(o)
		s.wire, s.changed = s.wire+wire, s.changed+changed
		s.classes[x.Class] += changed
	})
}

func (t *topCount) sum(o origin.Origin) *topSum {
	if o.File != nil {
		return sumOf(t.files, o.File)
	}
	return sumOf(t.regions, o.Kind)
}

func sumOf[K comparable](m map[K]*topSum, k K) *topSum {
	s := m[k]
	if s == nil {
		s = &topSum{}
		m[k] = s
	}
	return s
}

func (t *topCount) describe(out *api.TopFiles, limit int) {
	for f, s := range t.files {
		out.Files = append(out.Files, api.TopFile{
			Path:    api.EscapePath(f.Path()),
			Inode:   f.Number,
			Type:    f.Type.String(),
			Size:    f.Size,
			Wire:    s.wire,
			Changed: s.changed,
			Classes: classBytes(s.classes),
		})
	}

	slices.SortFunc(out.Files, func(a, b api.TopFile) int {
		return cmp.Or(cmp.Compare(b.Wire, a.Wire), cmp.Compare(b.Changed, a.Changed), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Inode, b.Inode))
	})

	if len(out.Files) > limit {
		out.Omitted = len(out.Files) - limit
		out.Files = out.Files[:limit]
	}

	for kind, s := range t.regions {
		out.Elsewhere = append(out.Elsewhere, api.TopRegion{
			Region:  kind.String(),
			Wire:    s.wire,
			Changed: s.changed,
			Classes: classBytes(s.classes),
		})
	}

	slices.SortFunc(out.Elsewhere, func(a, b api.TopRegion) int {
		return cmp.Or(cmp.Compare(b.Wire, a.Wire), cmp.Compare(a.Region, b.Region))
	})
}

// FilePlace implements admin.FileLocator.
func (s *Inspector) FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error) {
	_, d, name, err := s.explained(volume)
	if err != nil {
		return api.FilePlace{}, err
	}

	files, err := pointdev.OpenFiles(ctx, d)
	if err != nil {
		return api.FilePlace{}, err
	}
	if path, err = pointdev.GuestPath(ctx, files, path); err != nil {
		return api.FilePlace{}, err
	}

	f, err := files.Find(ctx, path)
	if ambiguous, ok := errors.AsType[*origin.AmbiguousError](err); ok {
		err = pointdev.AdviseChoices(path, ambiguous, "weir", "explain", volume, "--file")
	}
	if errors.As(err, new(*origin.MountError)) {
		err = fmt.Errorf("%w: file %q on %s: %w", api.ErrNotFound, path, volume, err)
	}
	if err != nil {
		return api.FilePlace{}, err
	}
	if f == nil {
		return api.FilePlace{}, fmt.Errorf("%w: file %q on %s (%s)", api.ErrNotFound, path, volume, orNothing(files.FileSystem()))
	}

	out := api.FilePlace{
		Volume: name,
		Path:   api.EscapePath(f.Path),
		Inode:  f.Inode.Number,
		Type:   f.Inode.Type.String(),
		Size:   f.Inode.Size,
	}

	for _, r := range f.Runs() {
		out.Runs = append(out.Runs, api.FileRun{FileOffset: r.File, Range: api.Range{Off: r.Off, Len: r.Len}})
	}

	return out, nil
}

func orNothing(fileSystem string) string {
	if fileSystem == "" {
		return "no file system was recognized on it"
	}
	return fileSystem
}

// readTree reads the files that occupy the given ranges of a volume or point. If first is positive,
// it reads only that many parts of the ranges.
func readTree(ctx context.Context, d target.Device, ranges []target.Range, first int) (*origin.Tree, error) {
	t, err := origin.ReadRanges(ctx, pointdev.NewReadAhead(d), d.Size(), ranges, first)
	if err != nil {
		return nil, fmt.Errorf("file system: %w", err)
	}
	return t, nil
}
