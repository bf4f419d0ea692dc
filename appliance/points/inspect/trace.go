package inspect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/trace"
)

// RecordTrace implements admin.Explainer.
func (s *Inspector) RecordTrace(ctx context.Context, limit time.Duration, bytes int64, report func(api.Progress)) (out api.TraceRecorded, err error) {
	if err := s.groups.Up(); err != nil {
		return out, err
	}
	if !s.proc.Config.Replication {
		return out, api.Advise(fmt.Errorf("%w: nothing is packaged with replication off", api.ErrConflict), "start with --replication on")
	}
	if !s.tracing.TryLock() {
		return out, fmt.Errorf("%w: a trace is already being recorded", api.ErrConflict)
	}
	defer s.tracing.Unlock()

	dir := filepath.Join(s.proc.Config.Data, "traces")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return out, fmt.Errorf("trace: %w", err)
	}

	begin := time.Now()
	out.Path = filepath.Join(dir, begin.UTC().Format("20060102T150405.000")+".trace")
	f, err := os.OpenFile(out.Path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return out, fmt.Errorf("trace: %w", err)
	}

	w := trace.NewWriter(f, bytes)
	groups := s.groups.Serving()
	for _, g := range groups {
		g.Shipper.Trace(w)
	}

	watch(ctx, limit, w, bytes, report)
	for _, g := range groups {
		g.Shipper.Trace(nil)
	}

	out.Seconds = time.Since(begin).Seconds()
	var firstCopy trace.FirstCopy
	for _, g := range groups {
		for _, v := range g.Path.Volumes() {
			addFirstCopy(&firstCopy, v)
		}
	}

	w.SetFirstCopy(firstCopy)
	err = w.Close()
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	c := w.Counts()
	out.Bytes, out.Epochs, out.Runs, out.Columns, out.Dropped = c.Bytes, c.Epochs, c.Runs, c.Columns, c.Dropped
	return out, err
}

// watch reports the progress of a trace until its time is up, it is full, or ctx ends.
func watch(ctx context.Context, limit time.Duration, w *trace.Writer, bytes int64, report func(api.Progress)) {
	end := time.NewTimer(limit)
	defer end.Stop()

	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-end.C:
			return
		case <-tick.C:
		}

		c := w.Counts()
		report(api.Progress{What: "recording", Done: c.Bytes, Total: bytes, Unit: "bytes"})
		if c.Dropped > 0 {
			return
		}
	}
}
