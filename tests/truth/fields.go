package truth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// fieldFiles is the number of files in the directory whose metadata Fields changes.
const fieldFiles = 400

// Field is the measured cost of one metadata operation on one or many files.
type Field struct {
	Name  string
	Files int   // number of files changed
	Raw   int64 // total size of the changed 4096-byte blocks
	Wire  int64 // total size of the packs, including their envelopes
	Packs [][]byte
}

// field is a metadata operation that Fields measures.
type field struct {
	name  string
	files int
	do    func(dir string, i int) error
}

var fields = []field{
	{"chmod of a file", 1, func(dir string, _ int) error { return os.Chmod(member(dir, 7), 0o640) }},
	{"touch of a file", 1, func(dir string, _ int) error { return os.Chtimes(member(dir, 9), time.Now(), time.Now()) }},
	{"rename of a file", 1, func(dir string, _ int) error { return os.Rename(member(dir, 11), member(dir, 11)+"x") }},
	{"chmod of it again", 1, func(dir string, _ int) error { return os.Chmod(member(dir, 7), 0o600) }},
	{"chmod of 300 files", 300, func(dir string, i int) error { return os.Chmod(member(dir, 100+i), 0o640) }},
	{"touch of 300 files", 300, func(dir string, i int) error { return os.Chtimes(member(dir, 100+i), time.Now(), time.Now()) }},
}

func member(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("file%04d", i)) }

// Fields creates and mounts a file system of the given kind in dir, and measures the bytes on the
// wire for each metadata operation. Each operation is one epoch, which contains everything written
// up to the following sync. It needs root and loop devices.
func Fields(ctx context.Context, kind, dir string) (out []Field, err error) {
	i, err := newImage(ctx, kind, dir)
	if err != nil {
		return nil, err
	}
	if err := i.mount(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, i.unmount(ctx)) }()

	for n := range fieldFiles {
		if err := os.WriteFile(member(i.dir, n), []byte(fmt.Sprintf("file %d", n)), 0o600); err != nil {
			return nil, err
		}
	}

	if err := i.unmount(ctx); err != nil {
		return nil, err
	}
	if err := i.mount(ctx); err != nil { // remount to finish all pending writes
		return nil, err
	}

	e := codec.NewEncoder(codec.Options{WarmBytes: imageBytes})
	before, now := i.path+".before", i.path+".now"
	if err := i.copy(ctx, before); err != nil {
		return nil, err
	}

	for _, x := range fields {
		for n := range x.files {
			if err := x.do(i.dir, n); err != nil {
				return nil, err
			}
		}

		if err := i.copy(ctx, now); err != nil {
			return nil, err
		}

		f, err := packed(ctx, e, before, now)
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", kind, x.name, err)
		}

		f.Name, f.Files = x.name, x.files
		out = append(out, f)
		before, now = now, before
	}

	return out, nil
}

// copy syncs the file system and copies its image to the path to.
func (i *image) copy(ctx context.Context, to string) error {
	if _, err := tool(ctx, "sync", "-f", i.dir); err != nil {
		return err
	}
	_, err := tool(ctx, "cp", "--sparse=always", i.path, to)
	return err
}

// packed packages the difference between two images.
func packed(ctx context.Context, e *codec.Encoder, before, after string) (f Field, err error) {
	old, err := openView(before)
	if err != nil {
		return f, err
	}
	defer func() { _ = old.Close() }() // read only

	now, err := openView(after)
	if err != nil {
		return f, err
	}
	defer func() { _ = now.Close() }()

	changed, err := compare(old, now)
	if err != nil {
		return f, err
	}

	known, err := classify.ReadMap(now, imageBytes)
	if err != nil {
		return f, err
	}

	c := codec.VolumeChange{
		Volume: ident.VolumeID{UUID: ident.UUID{1}},
		Size:   imageBytes,
		Old:    old,
		New:    now,
		Map:    known,
	}

	for _, b := range slices.Sorted(maps.Keys(changed)) {
		c.Extents = append(c.Extents, codec.Extent{Off: b * blockBytes, Len: blockBytes})
		f.Raw += blockBytes
	}

	_, err = e.Encode(ctx, []codec.VolumeChange{c}, func(p pack.Pack) error {
		f.Wire += int64(len(p.Bytes))
		f.Packs = append(f.Packs, p.Bytes)
		return nil
	})

	e.Accept()
	return f, err
}

// FieldTable formats the results of Fields for several kinds of file system as a Markdown table.
func FieldTable(kinds []string, of map[string][]Field) string {
	var b strings.Builder
	b.WriteString("| change |")
	for _, k := range kinds {
		fmt.Fprintf(&b, " %s: changed blocks, KiB | wire, bytes | a file, bytes |", k)
	}

	b.WriteString("\n|---|" + strings.Repeat("---:|---:|---:|", len(kinds)) + "\n")

	for i := range fields {
		fmt.Fprintf(&b, "| %s |", fields[i].name)
		for _, k := range kinds {
			f := of[k][i]
			fmt.Fprintf(&b, " %d | %d | %.1f |", f.Raw>>10, f.Wire, float64(f.Wire)/float64(f.Files))
		}
		b.WriteString("\n")
	}

	return b.String()
}
