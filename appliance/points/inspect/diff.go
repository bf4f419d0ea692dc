package inspect

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// diffBlocks is the number of blocks that are compared and read at a time: 1 MiB.
const diffBlocks = 256

// diffSector is the unit, in bytes, in which changes are counted.
const diffSector = 512

// A comparison may list one changed range for each memoryPerRange bytes of the node's memory.
const memoryPerRange = 256

// Diff implements admin.Differ. A node compares the points, and skips blocks whose hashes are equal.
func (s *Inspector) Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error) {
	if err := s.groups.Up(); err != nil {
		return api.SnapshotDiff{}, err
	}

	old, err := s.groups.PointDevice(volume, from)
	if err != nil {
		return api.SnapshotDiff{}, err
	}

	if to == "" {
		g, _, err := s.groups.Volume(volume)
		if err != nil {
			return api.SnapshotDiff{}, err
		}
		now, err := g.SealAndCommit(ctx)
		if err != nil {
			return api.SnapshotDiff{}, err
		}
		to = cluster.ExactLabel(rpc.FromPoint(now))
	}

	new, err := s.groups.PointDevice(volume, to)
	if err != nil {
		return api.SnapshotDiff{}, err
	}
	if old.Volume != new.Volume {
		return api.SnapshotDiff{}, fmt.Errorf("%w: %s and %s are two volumes that had the same name", api.ErrConflict, old.Name, new.Name)
	}

	release, err := s.pins.Pin(ctx, fmt.Sprintf("diff of %s and %s", old.Name, new.Name), old.Point, new.Point)
	if err != nil {
		return api.SnapshotDiff{}, err
	}
	defer release()

	_, from, _ = strings.Cut(old.Name, "@")
	_, to, _ = strings.Cut(new.Name, "@")
	input := diffInput{Volume: volume, VolumeID: new.Volume.String(), Labels: [2]string{from, to}, Limit: limit}
	return s.diffQuery().Ask(ctx, s.cluster, input, report, old.Point, new.Point)
}

// diffInput is the input of the comparison at the node.
type diffInput struct {
	Volume   string    `json:"volume"` // as the user has named it
	VolumeID string    `json:"volume_id"`
	Labels   [2]string `json:"labels"` // of the two points, for messages
	Limit    int       `json:"limit"`
}

// Handler returns the query that a node answers for the Inspector of a gateway.
func (s *Inspector) Handler() nodequery.Handler { return s.diffQuery().Handler() }

func (s *Inspector) diffQuery() nodequery.Query[diffInput, api.SnapshotDiff] {
	return nodequery.Query[diffInput, api.SnapshotDiff]{Name: "diff", Run: s.diffAtNode}
}

func (s *Inspector) diffAtNode(ctx context.Context, r nodequery.Request, in diffInput) (out api.SnapshotDiff, _ nodequery.Content, err error) {
	var devices [2]*pointdev.Device
	for i := range devices {
		p, err := r.Point(ctx, i)
		if err != nil {
			return out, nil, err
		}
		if devices[i], err = pointdev.At(r.Cluster.Calls, p, in.VolumeID, in.Labels[i]); err != nil {
			return out, nil, err
		}
		devices[i].EndReadsWith(ctx)
		devices[i].UseNode(r.Cluster.LocalNode)
	}

	// The files of two points can take hundreds of megabytes.
	if !s.comparing.TryAcquire(1) {
		r.Report(api.Progress{What: "comparing", Unit: "bytes", Waiting: "the node is comparing other points"})
		if err := s.comparing.Acquire(ctx, 1); err != nil {
			return out, nil, err
		}
	}
	defer s.comparing.Release(1)

	d := &differ{
		old:       devices[0],
		new:       devices[1],
		report:    r.Report,
		rangesMax: int(s.proc.Memory.Total / memoryPerRange),
	}
	out, err = d.run(ctx, in.Volume, in.Limit)
	return out, nil, err
}

// differ compares one volume at two points.
type differ struct {
	old, new  *pointdev.Device
	known     *classify.Map
	report    func(api.Progress)
	changed   []origin.ClassedRange
	rangesMax int // limits changed
}

func (d *differ) run(ctx context.Context, volume string, limit int) (api.SnapshotDiff, error) {
	out := api.SnapshotDiff{Volume: volume, From: describe.RPCPoint(d.old.Point), To: describe.RPCPoint(d.new.Point)}
	was := nodequery.Stoppable(pointdev.NewReadAhead(d.old), ctx.Err)
	now := nodequery.Stoppable(pointdev.NewReadAhead(d.new), ctx.Err)

	var err error
	if d.known, err = classify.ReadMap(now, d.new.Size()); err != nil {
		return out, fmt.Errorf("file system at %s: %w", d.new.Name, err)
	}
	if err := d.compare(ctx); err != nil {
		return out, err
	}

	d.report(api.Progress{What: "reading directories", Unit: "bytes"})
	before, after, err := origin.ReadChanged(ctx, origin.Moment{View: was, Size: d.old.Size()}, origin.Moment{View: now, Size: d.new.Size()}, d.changed)
	if err != nil {
		return out, fmt.Errorf("files at %s and %s: %w", d.old.Name, d.new.Name, err)
	}

	found, err := origin.Compare(ctx, before, after, d.changed)
	if err != nil {
		return out, err
	}

	out.FileSystem = cmp.Or(after.FileSystem(), before.FileSystem())
	d.describe(&out, found, limit)
	return out, nil
}

// compare finds the changed ranges and their classes.
func (d *differ) compare(ctx context.Context) error {
	old, new := make([]byte, diffBlocks*leaf.BlockSize), make([]byte, diffBlocks*leaf.BlockSize)
	next, size := int64(0), d.new.Size()
	return pointdev.Changed(ctx, d.old, d.new, 0, size, func(r target.Range) error {
		for next = max(next, r.Off-r.Off%int64(len(new))); next < min(r.End(), size); {
			n := min(int64(len(new)), size-next)
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := d.window(next, old, new[:n]); err != nil {
				return err
			}
			if len(d.changed) > d.rangesMax {
				return api.Advise(fmt.Errorf("%w: the points differ in more than %d places, for which the node has too little memory",
					api.ErrConflict, d.rangesMax), "compare points that are closer in time, or raise the node's setting memory")
			}

			next += n
			d.report(api.Progress{What: "comparing", Done: next, Total: size, Unit: "bytes"})
		}
		return nil
	})
}

// window compares the content of the range at off whose length is len(new).
func (d *differ) window(off int64, old, new []byte) error {
	old = old[:len(new)]
	clear(old)

	if n := min(int64(len(old)), d.old.Size()-off); n > 0 {
		if err := d.old.ReadAt(old[:n], off); err != nil {
			return err
		}
	}

	if err := d.new.ReadAt(new, off); err != nil {
		return err
	}

	codec.Classes(old, new, off, d.known, func(at, n int64, class classify.Class) {
		in := at - off
		d.sectors(old[in:in+n], new[in:in+n], at, class)
	})

	return nil
}

// sectors records which sectors of a range differ, because file system blocks may be smaller than a
// hashed block.
func (d *differ) sectors(old, new []byte, off int64, class classify.Class) {
	for at := 0; at < len(new); at += diffSector {
		end := min(at+diffSector, len(new))
		if bytes.Equal(old[at:end], new[at:end]) {
			continue
		}
		from, n := off+int64(at), int64(end-at)
		if last := len(d.changed) - 1; last >= 0 && d.changed[last].Class == class && d.changed[last].Off+d.changed[last].Len == from {
			d.changed[last].Len += n
			continue
		}
		d.changed = append(d.changed, origin.ClassedRange{Off: from, Len: n, Class: class})
	}
}

// describe fills in the result.
func (d *differ) describe(out *api.SnapshotDiff, found *origin.Difference, limit int) {
	var classes [classify.NumClasses]int64
	for _, r := range d.changed {
		classes[r.Class] += r.Len
		out.Changed += r.Len
	}

	out.Classes = classBytes(classes)
	out.Complete = found.Complete

	for i, c := range found.Files {
		if i == limit {
			out.Omitted = len(found.Files) - limit
			break
		}

		out.Files = append(out.Files, api.FileChange{
			Change:  string(c.Change),
			Path:    api.EscapePath(c.Path),
			OldPath: api.EscapePath(c.OldPath),
			Type:    c.Type.String(),
			Inode:   c.Number,
			Size:    c.Size,
			OldSize: c.OldSize,
			Bytes:   c.Sum(),
			Classes: classBytes(c.Bytes),
		})
	}

	for kind, n := range found.Elsewhere {
		if n > 0 {
			out.Elsewhere = append(out.Elsewhere, api.RegionSize{Region: fs.Region(kind).String(), Bytes: n})
		}
	}
}

func classBytes(counts [classify.NumClasses]int64) []api.ClassBytes {
	var out []api.ClassBytes
	for class, n := range counts {
		if n > 0 {
			out = append(out, api.ClassBytes{Class: classify.Class(class).String(), Bytes: n})
		}
	}
	return out
}
