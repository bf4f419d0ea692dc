package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// Packaging controls how changes are encoded for replication.
type Packaging interface {
	Packaging(ctx context.Context, volume string) (api.Packaging, error)
	// SetPackaging takes effect with the next epoch, and is on stable storage when it returns.
	SetPackaging(ctx context.Context, volume string, p api.Packaging) (api.Packaging, error)
}

// Explainer shows how the content of volumes is classified and encoded.
type Explainer interface {
	// Explain describes [off, off+n) of a volume, or of VOLUME@POINT; n = 0 means to the end.
	Explain(ctx context.Context, name string, off, n int64) (api.Explanation, error)
	// Decisions lists the latest encoding decisions for [off, off+n) of a volume, at most limit. n
	// = 0 means to the end.
	Decisions(ctx context.Context, volume string, off, n int64, limit int) ([]api.Decision, error)
	// RecordTrace records the encoding decisions for a period, into a file of limited size.
	RecordTrace(ctx context.Context, limit time.Duration, bytes int64, report func(api.Progress)) (api.TraceRecorded, error)
}

// TopFiler attributes replication traffic to files.
type TopFiler interface {
	// TopFiles lists at most limit files of a volume that have caused the most replication traffic
	// since the gateway started.
	TopFiles(ctx context.Context, volume string, limit int) (api.TopFiles, error)
}

func packagingRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.ExplainVolume, func(ctx context.Context, in calls.ExplainVolumeIn) (api.Explanation, error) {
			if err := (pointLabels{b}).resolveReference(ctx, &in.Volume); err != nil {
				return api.Explanation{}, err
			}
			e, err := b.Explainer.Explain(ctx, in.Volume, in.Off, in.Len)
			return explanationFor(ctx, e), err
		}),
		jsonRoute(calls.ListTopFiles, func(ctx context.Context, in calls.ListTopFilesIn) (api.TopFiles, error) {
			return b.TopFiler.TopFiles(ctx, in.Volume, in.Limit)
		}),
		jsonRoute(calls.GetPackaging, func(ctx context.Context, in calls.OfVolume) (api.Packaging, error) {
			return b.Packaging.Packaging(ctx, in.Volume)
		}),
		jsonRoute(calls.SetPackaging, func(ctx context.Context, in calls.ToVolume[api.Packaging]) (api.Packaging, error) {
			return b.Packaging.SetPackaging(ctx, in.Volume, in.Body)
		}),
		jsonRoute(calls.ListDecisions, func(ctx context.Context, in calls.ListDecisionsIn) (api.DecisionList, error) {
			items, err := b.Explainer.Decisions(ctx, in.Volume, in.Off, in.Len, in.Limit)
			return api.DecisionList{Items: items}, err
		}),
		progressRoute(calls.RecordTrace, func(ctx context.Context, in calls.RecordTraceIn, report func(api.Progress)) (api.TraceRecorded, error) {
			limit, size := cmp.Or(in.For, time.Minute), cmp.Or(in.Bytes, 16<<20)
			if size < 4096 || size > traceBytesMax || limit > traceTimeMax {
				return api.TraceRecorded{}, fmt.Errorf("%w: want 4096 to %d bytes and at most %v", api.ErrInvalid, traceBytesMax, traceTimeMax)
			}
			return b.Explainer.RecordTrace(ctx, limit, size, report)
		}),
	}
}

const (
	traceTimeMax  = 24 * time.Hour
	traceBytesMax = 1 << 30 // the trace is written to the data directory
)

// explanationFor removes the file names for viewers, who may not read a volume's content.
func explanationFor(ctx context.Context, e api.Explanation) api.Explanation {
	if auth.From(ctx).Role.May(auth.Operator) || !slices.ContainsFunc(e.Parts, func(p api.ExplainPart) bool { return p.Path != "" }) {
		return e
	}
	e.Parts = slices.Clone(e.Parts)
	for i := range e.Parts {
		e.Parts[i].Path = ""
	}
	e.Notes = append(slices.Clone(e.Notes), "names of files are shown to operators and admins")
	return e
}
