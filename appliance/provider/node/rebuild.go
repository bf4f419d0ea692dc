package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/replica"
)

// IndexRebuilt is the result of rebuilding a snapshot index.
type IndexRebuilt struct {
	Packs   int      `json:"packs"`
	Bytes   int64    `json:"bytes"`
	Points  int      `json:"points"`
	Left    []string `json:"left_out,omitempty"`
	Damaged []string `json:"damaged,omitempty"`
	Kept    string   `json:"kept,omitempty"` // directory with the original packs; "" if nothing was left out
	Held    string   `json:"held,omitempty"` // directory in the bucket that preserves the manifests and objects of omitted points

	Lost        []LostRange `json:"lost,omitempty"`
	LostOmitted int         `json:"lost_omitted,omitempty"` // further lost ranges
}

// LostRange is a range of a volume that the node cannot read at some of its recovery points.
type LostRange struct {
	Group  string   `json:"group"`
	Volume string   `json:"volume"`
	Offset int64    `json:"offset"`
	Length int64    `json:"length"`
	Points []uint64 `json:"points"`
	Error  string   `json:"error"`
}

// RebuildIndex rebuilds the snapshot index of a stopped provider from its store packs and its
// bucket.
func RebuildIndex(ctx context.Context, cfg config.Config, log *slog.Logger, report func(api.Progress)) (IndexRebuilt, error) {
	r, err := raftstore.RebuildIndex(ctx, filepath.Join(cfg.Data, "provider"), encryption(cfg.Encryption), bucketOf(cfg.S3), log, readingPacks(report))
	if err != nil {
		return IndexRebuilt{}, err
	}
	return describeRebuilt(cfg, r), nil
}

func readingPacks(report func(api.Progress)) func(done, of int64) {
	return func(done, of int64) {
		report(api.Progress{What: "reading store packs", Unit: "bytes", Done: done, Total: of})
	}
}

func describeRebuilt(cfg config.Config, r raftstore.Rebuilt) IndexRebuilt {
	out := IndexRebuilt{Packs: r.Packs, Bytes: r.Bytes, Points: r.Points, Held: r.Held, LostOmitted: r.LostOmitted}
	for _, l := range r.Lost {
		lost := LostRange{
			Group:  l.Group.String(),
			Volume: l.VolumeName,
			Offset: l.Off,
			Length: l.Len,
			Error:  l.Err.Error(),
		}
		for _, p := range l.Points {
			lost.Points = append(lost.Points, uint64(p.End))
		}
		out.Lost = append(out.Lost, lost)
	}

	if r.Kept {
		out.Kept = filepath.Join(cfg.Data, "provider", "replica", replica.OldStoreDir)
	}

	for _, l := range r.Left {
		out.Left = append(out.Left, l.Point.String()+": "+l.Err.Error())
	}

	for _, err := range r.Damaged {
		out.Damaged = append(out.Damaged, err.Error())
	}

	return out
}

// wantedRebuild is a marker file in the provider's directory that requests an index rebuild at the
// next start.
const wantedRebuild = "rebuild.wanted"

// RebuildIndex implements admin.IndexRebuilder.
func (s *Node) RebuildIndex(context.Context) error {
	if err := s.proc.CheckStarted(); err != nil {
		return err
	}
	if s.Raft == nil {
		return fmt.Errorf("%w: this process has no provider node", api.ErrUnsupported)
	}
	if err := durable.Replace(filepath.Join(s.proc.Config.Data, "provider", wantedRebuild), nil); err != nil {
		return err
	}

	s.proc.Event("warning", "index.rebuild", "the provider restarts, and rebuilds its snapshot index from its packs")
	s.proc.Fail(daemon.ErrRestart)
	return nil
}

// rebuildWanted rebuilds the index if Node.RebuildIndex has requested it. If the rebuild fails, the
// node starts with the old index.
func (s *Node) rebuildWanted(ctx context.Context) error {
	file := filepath.Join(s.proc.Config.Data, "provider", wantedRebuild)
	if there, err := daemon.Exists(file); err != nil || !there {
		return err
	}

	r, err := RebuildIndex(ctx, s.proc.Config, s.proc.Log, func(p api.Progress) { s.proc.SetStartProgress("the snapshot index is being rebuilt", &p) })
	if ctx.Err() != nil {
		return ctx.Err()
	}

	s.proc.SetStartProgress("", nil)
	if err != nil {
		s.proc.Event("error", "index.rebuild", "the snapshot index is unchanged: "+err.Error())
	} else {
		s.proc.Event("info", "index.rebuilt", fmt.Sprintf("the snapshot index was rebuilt: %s from %s, %d left out",
			english.Plural(r.Points, "point", ""), english.Plural(r.Packs, "store pack", ""), len(r.Left)))
	}

	return os.Remove(file)
}
