package web

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) TopFiles(context.Context, string, int) (api.TopFiles, error) {
	return api.TopFiles{Files: []api.TopFile{{Path: "/var/lib/db", Type: "file", Wire: 1 << 20, Changed: 1 << 22}}}, nil
}

func (f *fake) ExplainLag(_ context.Context, group string) (api.Lag, error) {
	return api.Lag{
		Group:      group,
		Bottleneck: "link",
		Reason:     "the link carries 1 MB/s",
		Stages:     []api.LagStage{{Stage: "link", Seconds: 9, Share: 0.9}},
	}, nil
}

// points are a thousand, each a minute after the one before; every hundredth has a name.
func points(group string) []api.Snapshot {
	out := make([]api.Snapshot, 0, 1000)
	for i := 1000; i > 0; i-- {
		p := api.Snapshot{
			Group:     group,
			Number:    uint64(10 * i),
			Point:     api.Point{Timeline: "t", End: uint64(10 * i)},
			KeptBy:    "rule",
			PackBytes: 1 << 16,
			Time:      time.Unix(1700000000, 0).Add(time.Duration(i) * time.Minute),
			Volumes:   []api.SnapshotVolume{{Name: "vm1", Size: 1 << 30}},
		}

		if i%100 == 0 {
			p.Name, p.KeptBy = fmt.Sprintf("name-%d", i), "name"
		}

		out = append(out, p)
	}

	return out
}

func (f *fake) Snapshots(_ context.Context, group string) ([]api.Snapshot, error) {
	return points(group), nil
}

func (f *fake) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	for _, p := range points(group) {
		if before == 0 || p.Number < before {
			list = append(list, p)
		}
	}
	return list[:min(limit, len(list))], len(list) > limit, f.reach(ctx)
}

func (f *fake) PointOutline(ctx context.Context, group string) (api.PointOutline, error) {
	all := points(group)
	return api.PointOutline{All: len(all), Named: len(all) / 100, Points: all}, f.reach(ctx)
}

func (f *fake) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	if err := f.reach(ctx); err != nil {
		return api.Snapshot{}, err
	}
	for _, p := range points(group) {
		if p.Name == point || fmt.Sprint(p.Point.End) == point {
			p.Volumes[0].Chunks = []api.ChunkCount{{Class: "SmallData", Bytes: (1 + p.Number%7) << 20}, {Class: "LargeData", Bytes: 1 << (16 + p.Number%11)}}
			return p, nil
		}
	}
	return api.Snapshot{}, fmt.Errorf("%w: point %q", api.ErrNotFound, point)
}

func (f *fake) Clones(ctx context.Context) ([]api.Clone, error) {
	if err := f.reach(ctx); err != nil {
		return nil, err
	}
	return []api.Clone{{
		ID:      "c",
		Name:    "look",
		Group:   "gateway-1/main",
		Point:   api.Point{Timeline: "t", End: 10},
		Volumes: []api.CloneVolume{{Volume: "vm1", Export: "vm1@look"}},
	}}, nil
}

func (f *fake) Retention(context.Context, string) (api.RetentionPlan, error) {
	return api.RetentionPlan{Default: true}, nil
}

func (f *fake) Diff(_ context.Context, volume, from, to string, _ int, report func(api.Progress)) (api.SnapshotDiff, error) {
	report(api.Progress{What: "comparing", Done: 1, Total: 2})
	if from == "gone" {
		return api.SnapshotDiff{}, fmt.Errorf("%w: point %q", api.ErrNotFound, from)
	}

	return api.SnapshotDiff{
		Volume:     volume,
		FileSystem: "ext4",
		Changed:    4096,
		Classes:    []api.ClassBytes{{Class: "SmallData", Bytes: 4096}},
		Files:      []api.FileChange{{Change: "modified", Path: "/etc/<hosts>", Bytes: 512}},
		Complete:   true,
	}, nil
}

func (f *fake) PointFiles(_ context.Context, _, point, volume, path string, _ int) (api.PointFiles, error) {
	return api.PointFiles{
		Volume:     volume,
		Point:      point,
		Path:       path,
		FileSystem: "ext4",
		Complete:   true,
		Items: []api.PointFile{
			{
				Name: "a b",
				Path: path + "/a b",
				Type: "directory",
			}, {
				Name: "c&d",
				Path: path + "/c&d",
				Type: "file",
				Size: 5,
			}},
	}, nil
}

func (f *fake) Jobs() []api.Job {
	return []api.Job{{
		ID:       "7",
		Title:    "scrub",
		State:    api.JobRunning,
		Progress: &api.Progress{What: "reading", Done: 1, Total: 2, Unit: "bytes"},
	}}
}

func (f *fake) Alerts() api.Alerts {
	if f.alerts != nil {
		return api.Alerts{Items: f.alerts}
	}

	return api.Alerts{
		Items: []api.Alert{{
			State:  "firing",
			Level:  "error",
			Text:   "node p2 does not answer",
			Action: "start it",
		}, {State: "resolved", Text: "is over"}},
		Rules: []api.AlertRule{{Name: "lag", Limit: 60, Unit: "s", About: "how far a group lags"}},
	}
}

func (f *fake) Tokens() []api.Token {
	return []api.Token{{ID: "t7", Name: "nightly <report>", Role: "viewer", By: "eve"}}
}

func (f *fake) Users() []api.User { return []api.User{{Name: "eve", Role: "viewer"}} }

func (f *fake) Audit(before uint64, _ int) (api.AuditList, error) {
	return api.AuditList{
		Items: []api.AuditEntry{{
			Who:     "eve",
			Action:  "createVolume",
			Target:  fmt.Sprint("/before/", before),
			Status:  403,
			Problem: "not allowed",
		}},
		Next: "5",
	}, nil
}

func (f *fake) Placement(context.Context) (api.Placement, error) {
	return api.Placement{
		Replicas: 3,
		Groups:   4,
		Moving:   []api.PlacementGroup{{Name: "late", Replicas: []string{"p1"}, Joining: []string{"p3"}}},
	}, nil
}

func (f *fake) Migration(_ context.Context, group string) (api.Migration, error) {
	switch group {
	case "g0":
		return api.Migration{}, fmt.Errorf("%w: migration", api.ErrNotFound)
	case "g2":
		return api.Migration{
			State: "fenced",
			Error: "the hook failed",
			Steps: []api.MigrationStep{{Step: "fence", Done: true}},
		}, nil
	}

	short := api.Estimate{Known: true, Low: 0.2, High: 0.5}
	return api.Migration{
		State: "following",
		Disks: []api.MigrationDisk{{Volume: "vm1", State: "clean"}},
		Cutover: &api.MigrationPlan{
			Time:  short,
			Parts: []api.MigrationPart{{Part: "commit", Time: short, Total: 1 << 20}, {Part: "quiesce"}},
		},
	}, nil
}

func (f *fake) Moment(_ context.Context, _, point string) (api.Moment, error) {
	return api.Moment{Name: point, Points: []api.Snapshot{{GroupID: "g1", Name: point}, {GroupID: "g2", Name: point}}}, nil
}

// FindFile finds a file that was deleted after the first point, and has no earlier version.
func (f *fake) FindFile(_ context.Context, group, volume, path string, before time.Time, _ func(api.Progress)) (api.FileSearch, error) {
	if !before.IsZero() {
		return api.FileSearch{Volume: volume, Path: path}, nil
	}

	all := points(group)
	first, file := all[len(all)-1], api.PointFile{Path: path, Type: "file", Size: 5}
	return api.FileSearch{
		Volume:   volume,
		Path:     path,
		Versions: []api.FileVersion{{From: all[1].Time, Until: all[0].Time}, {File: &file, From: first.Time, Until: first.Time, Point: first.Point}},
		Found:    &api.FoundVersion{Change: api.VersionDeleted, File: file, Snapshot: first, By: first.Time.Add(time.Second)},
	}, nil
}
