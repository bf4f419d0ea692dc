package truth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

const blockBytes = 4096

// Measure creates a file system of the given kind (ext4, xfs or ntfs) in dir, runs all jobs on it,
// and reports how their changes were classified. It needs root and loop devices.
func Measure(ctx context.Context, kind, dir string, seed uint64) (r *Result, err error) {
	i, err := newImage(ctx, kind, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, i.unmount(ctx)) }()

	w := &work{dir: i.dir, rnd: rand.New(rand.NewPCG(seed, 1))}
	err = i.within(ctx, func() error {
		if err := w.prepare(); err != nil {
			return err
		}
		return i.trim(ctx)
	})
	if err != nil {
		return nil, fmt.Errorf("%s: preparing: %w", kind, err)
	}

	r = &Result{Kind: kind}
	meta := Row{Name: "metadata beside these", Class: classify.MetadataOnly}
	for k := range jobs {
		row, err := i.epoch(ctx, w, &jobs[k], &meta)
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", kind, jobs[k].name, err)
		}
		r.Rows = append(r.Rows, row)
	}

	r.Rows = append(r.Rows, meta)
	return r, nil
}

// epoch runs one job and packages its changes. Changed metadata counts toward the job's row if the
// job changes only metadata, and otherwise toward meta.
func (i *image) epoch(ctx context.Context, w *work, j *job, meta *Row) (row Row, err error) {
	row = Row{Name: j.name, Class: j.class}
	before := i.path + ".before"
	if _, err := tool(ctx, "cp", "--sparse=always", i.path, before); err != nil {
		return row, err
	}

	var own map[int64]bool
	err = i.within(ctx, func() (err error) {
		own, err = i.perform(ctx, w, j)
		return err
	})
	if err != nil {
		return row, err
	}

	old, err := openView(before)
	if err != nil {
		return row, err
	}
	defer func() { _ = old.Close() }() // read only

	now, err := openView(i.path)
	if err != nil {
		return row, err
	}
	defer func() { _ = now.Close() }()

	changed, err := compare(old, now)
	if err != nil {
		return row, err
	}

	if j.same {
		for b := range own {
			changed[b] += 0 // include blocks that were rewritten with the same content
		}
	}

	classes, err := packaged(ctx, old, now, slices.Sorted(maps.Keys(changed)))
	if err != nil {
		return row, err
	}

	for b, n := range changed {
		to := meta
		if own[b] || j.class == classify.MetadataOnly {
			to = &row
		}
		if n == 0 {
			n = blockBytes
		}
		to.As[classes[b]] += n
	}

	return row, nil
}

// perform runs the job on its files, and returns the blocks that they occupy before or after it.
func (i *image) perform(ctx context.Context, w *work, j *job) (map[int64]bool, error) {
	own, err := i.blocks(ctx, j.names(false))
	if err != nil {
		return nil, err
	}

	for _, name := range j.names(false) {
		if err := j.do(w, name); err != nil {
			return nil, err
		}
	}

	if j.trim {
		return own, i.trim(ctx)
	}

	after, err := i.blocks(ctx, j.names(true))
	maps.Copy(own, after)
	return own, err
}

// view adapts an image file to codec.View.
type view struct{ *os.File }

func openView(path string) (view, error) {
	f, err := os.Open(path)
	return view{f}, err
}

// ReadAt implements codec.View. Bytes beyond the end of the file read as zeroes.
func (v view) ReadAt(p []byte, off int64) error {
	n, err := v.File.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	clear(p[n:])
	return nil
}

// compare returns the number of differing bytes for each block that differs.
func compare(old, now codec.View) (map[int64]int64, error) {
	found := map[int64]int64{}
	a, b := make([]byte, 1<<20), make([]byte, 1<<20)
	for off := int64(0); off < imageBytes; off += int64(len(a)) {
		if err := errors.Join(old.ReadAt(a, off), now.ReadAt(b, off)); err != nil {
			return nil, err
		}
		if bytes.Equal(a, b) {
			continue
		}
		for k := range a {
			if a[k] != b[k] {
				found[(off+int64(k))/blockBytes]++
			}
		}
	}

	return found, nil
}

// packaged packages the blocks as one epoch, and returns the class that each got.
func packaged(ctx context.Context, old, now codec.View, blocks []int64) (map[int64]classify.Class, error) {
	known, err := classify.ReadMap(now, imageBytes)
	if err != nil {
		return nil, err
	}

	id := ident.VolumeID{UUID: ident.UUID{1}}
	change := codec.VolumeChange{Volume: id, Size: imageBytes, Old: old, New: now, Map: known}
	for _, b := range blocks {
		change.Extents = append(change.Extents, codec.Extent{Off: b * blockBytes, Len: blockBytes})
	}

	var packs [][]byte
	e := codec.NewEncoder(codec.Options{IndexBytes: -1})
	_, err = e.Encode(ctx, []codec.VolumeChange{change}, func(p pack.Pack) error {
		packs = append(packs, p.Bytes)
		return nil
	})
	if err != nil {
		return nil, err
	}

	classes := map[int64]classify.Class{} // blocks without a changed chunk keep the zero value, ZeroBlock
	err = codec.Decode(ctx, codec.Packs(packs...), codec.Target{
		Old:     func(ident.VolumeID) codec.View { return old },
		Volumes: []ident.VolumeID{id},
		Emit: func(c codec.Chunk) error {
			if !c.Unchanged {
				for b := c.Off / blockBytes; b*blockBytes < c.Off+c.Len; b++ {
					classes[b] = c.Class
				}
			}
			return nil
		},
	})
	return classes, err
}
