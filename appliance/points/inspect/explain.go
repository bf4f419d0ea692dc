package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

const (
	explainParts   = 200  // maximum number of regions listed
	explainEpochs  = 5    // number of recent points listed
	explainChunks  = 4096 // maximum number of changes listed
	explainTimeout = 30 * time.Second

	explainDecisions = 40
)

// Inspector explains what a volume contains, what has changed, and what replicating it cost. It
// only reads, and records at most one trace at a time.
type Inspector struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups
	pins    Pinner
	tracing sync.Mutex

	comparing *semaphore.Weighted // admits one comparison at a time
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	Find(name string) (*group.Group, error)
	PointDevice(volume, point string) (d *pointdev.Device, err error)
	Serving() (out []*group.Group)
	Up() error
	Volume(name string) (*group.Group, *intercept.Volume, error)
}

// Pinner protects recovery points from retention while they are read.
type Pinner interface {
	Pin(ctx context.Context, what string, points ...*rpc.Point) (release func(), err error)
}

// New returns an Inspector for the volumes of all groups in a set.
func New(p *daemon.Process, c *cluster.Client, groups Groups, pins Pinner) *Inspector {
	return &Inspector{proc: p, cluster: c, groups: groups, pins: pins, comparing: semaphore.NewWeighted(1)}
}

// Explain implements admin.Explainer.
func (s *Inspector) Explain(ctx context.Context, name string, off, n int64) (api.Explanation, error) {
	g, d, volume, err := s.explained(name)
	if err != nil {
		return api.Explanation{}, err
	}
	if n == 0 {
		n = max(d.Size()-off, 0)
	}
	if err := target.CheckRange(off, n, d.Size()); err != nil {
		return api.Explanation{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	out := api.Explanation{Volume: volume, Range: api.Range{Off: off, Len: n}}
	explainFileSystem(ctx, &out, d)

	id, point := ident.VolumeID{}, (*rpc.PointInfo)(nil)
	switch d := d.(type) {
	case *intercept.Volume:
		id, out.Chunks = d.ID(), g.Describe(d).Chunks
		if out.Decisions, err = s.Decisions(ctx, name, off, n, explainDecisions); err != nil {
			return out, err
		}
	case *pointdev.Device:
		id = d.Volume
		point = &rpc.PointInfo{Point: d.Point, Volumes: []*rpc.VolumeState{{Volume: id.UUID[:], Size: d.Size()}}}
	}

	epochs, head, err := s.latestEpochs(ctx, g.Path.ID(), id.String())
	if err != nil {
		return out, err
	}

	out.Epochs = epochs
	if point == nil {
		point = head
	}
	return out, s.explainChanges(ctx, point, id, &out)
}

// explained resolves a volume name, a volume ID or VOLUME@POINT. It returns the group, the device
// and the volume's name.
func (s *Inspector) explained(name string) (*group.Group, target.Device, string, error) {
	if err := s.groups.Up(); err != nil {
		return nil, nil, "", err
	}

	if volume, point, ok := strings.Cut(name, "@"); ok {
		d, err := s.groups.PointDevice(volume, point)
		if err != nil {
			return nil, nil, "", err
		}
		g, err := s.groups.Find(describe.UUID(d.Point.GetGroup()))
		return g, d, volume, err
	}

	g, v, err := s.groups.Volume(name)
	if err != nil {
		return nil, nil, "", err
	}
	return g, v, v.Name(), nil
}

// explainFileSystem adds to out the file system on d, its regions within the range, and the files
// that they belong to.
func explainFileSystem(ctx context.Context, out *api.Explanation, d target.Device) {
	t, err := readTree(ctx, d, []target.Range{{Off: out.Range.Off, Len: out.Range.Len}}, explainParts)
	switch {
	case err != nil:
		out.Notes = append(out.Notes, err.Error())
	case t.FileSystem() == "":
		out.Notes = append(out.Notes, "no file system was recognized on the volume, so changes are classified only by their content")
	default:
		out.Notes = append(out.Notes, "file system: "+t.FileSystem())
		out.Parts = explainRegions(t, out.Range.Off, out.Range.Len)
		if len(out.Parts) == explainParts {
			out.Notes = append(out.Notes, fmt.Sprintf("only the first %d regions are listed", explainParts))
		}
	}
}

// explainChanges asks the provider what point changed within the range. point is nil if nothing is
// committed yet.
func (s *Inspector) explainChanges(ctx context.Context, point *rpc.PointInfo, volume ident.VolumeID, out *api.Explanation) error {
	i := slices.IndexFunc(point.GetVolumes(), func(v *rpc.VolumeState) bool { return string(v.GetVolume()) == string(volume.UUID[:]) })
	if i < 0 {
		out.Notes = append(out.Notes, "no point of the volume is committed yet")
		return nil
	}

	off := out.Range.Off
	n := min(out.Range.Len, point.GetVolumes()[i].GetSize()-off)
	if n <= 0 {
		out.Notes = append(out.Notes, "the range lies beyond the end that the volume had at its latest point")
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()

	r, err := s.cluster.Calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{
		Point:  point.GetPoint(),
		Volume: volume.UUID[:],
		Offset: off,
		Length: n,
		Limit:  explainChunks,
	})
	if err != nil {
		return apierr.FromCluster(err)
	}

	out.Changes = describeChanges(r, point.GetPoint(), off)
	if r.GetEnd() < off+n {
		out.Notes = append(out.Notes, fmt.Sprintf("changes beyond %d were not examined: ask for a range that starts there", r.GetEnd()))
	}
	return nil
}

func describeChanges(r *rpc.ExplainPointReply, point *rpc.Point, off int64) *api.ExplainChanges {
	out := &api.ExplainChanges{
		Point:    describe.RPCPoint(point),
		Complete: r.GetComplete(),
		Omitted:  r.GetOmitted(),
		Range:    api.Range{Off: off, Len: r.GetEnd() - off},
	}

	if since := describe.RPCPoint(r.GetSince()); since != (api.Point{}) {
		out.Since = &since
	}

	for _, t := range r.GetTotals() {
		out.Totals = append(out.Totals, api.ExplainTotal{
			Class:  classify.Class(t.GetClass()).String(),
			Chunks: t.GetChunks(),
			Bytes:  t.GetBytes(),
		})
	}

	for _, c := range r.GetChunks() {
		out.Chunks = append(out.Chunks, api.ExplainChunk{
			Class:  classify.Class(c.GetClass()).String(),
			Offset: c.GetOffset(),
			Length: c.GetLength(),
			Zero:   c.GetZero(),
		})
	}

	return out
}

func explainRegions(t *origin.Tree, off, n int64) []api.ExplainPart {
	var out []api.ExplainPart
	for at := off; at < off+n && len(out) < explainParts; {
		o, end := t.At(at)
		end = min(end, off+n)
		if end <= at {
			break
		}
		part := api.ExplainPart{Range: api.Range{Off: at, Len: end - at}, Region: o.Kind.String()}
		if o.File != nil {
			part.Path, part.Inode, part.At = api.EscapePath(o.File.Path()), o.File.Number, max(o.Off, 0)
		}
		out = append(out, part)
		at = end
	}

	return out
}

// latestEpochs returns what the latest points cost for a volume, newest first. head is the newest
// point, or nil.
func (s *Inspector) latestEpochs(ctx context.Context, id ident.GroupID, volume string) (epochs []api.ExplainEpoch, head *rpc.PointInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	r, err := s.cluster.Calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Limit: explainEpochs})
	if err != nil {
		return nil, nil, apierr.FromCluster(err)
	}

	for i := len(r.GetPoints()) - 1; i >= 0; i-- {
		p := r.GetPoints()[i]
		for _, v := range p.GetVolumes() {
			if describe.UUID(v.GetVolume()) != volume {
				continue
			}

			counts := describe.ClassCounts(v)
			e := api.ExplainEpoch{
				Point:     describe.RPCPoint(p.GetPoint()),
				Name:      p.GetName(),
				WireBytes: int64(p.GetPackBytes()),
				Chunks:    describe.Counts(counts),
			}

			for _, c := range counts {
				e.HostBytes += int64(c.HostBytes)
			}

			epochs = append(epochs, e)
		}
	}

	if n := len(r.GetPoints()); n > 0 {
		head = r.GetPoints()[n-1]
	}
	return epochs, head, nil
}

// Decisions implements admin.Explainer.
func (s *Inspector) Decisions(_ context.Context, volume string, off, n int64, limit int) (out []api.Decision, err error) {
	g, v, err := s.groups.Volume(volume)
	if err != nil || g.Shipper == nil {
		return nil, err
	}
	if n == 0 {
		n = max(v.Size()-off, 0)
	}

	for _, d := range g.Shipper.Decisions(v.ID(), off, n, limit) {
		out = append(out, api.Decision{
			Offset:   d.Off,
			Length:   d.Len,
			Class:    d.Class.String(),
			Encoding: d.Encoding.String(),
			Search:   d.Search.String(),
			Why:      d.Why,
			From:     api.DecisionShares(d.From),
			Out:      d.Out,
		})
	}

	return out, nil
}
