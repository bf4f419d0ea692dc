package jobs

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	fileVersion  = 1
	fileBytesMax = 64 << 20
	fileSuffix   = ".json"
)

// record is the content of a job's file.
type record struct {
	Version int     `json:"version"`
	Job     api.Job `json:"job"`
}

// files is the directory that holds the jobs.
type files struct {
	disk durable.Files
	dir  string
}

func (f files) path(id uint64) string {
	return filepath.Join(f.dir, strconv.FormatUint(id, 10)+fileSuffix)
}

// write makes a job durable.
func (f files) write(j *api.Job) error {
	id, err := strconv.ParseUint(j.ID, 10, 64)
	if err != nil {
		return err
	}
	return f.disk.ReplaceJSON(f.path(id), record{fileVersion, *j})
}

func (f files) remove(id uint64) error {
	if err := f.disk.FS().Remove(f.path(id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// read returns the stored jobs. An unreadable file is reported and left in place, and its ID is not
// reused. It does not cause an error, because a job's record is not worth failing the daemon's
// start.
func (f files) read(log *slog.Logger) (map[uint64]api.Job, error) {
	if err := f.disk.MkdirAll(f.dir); err != nil {
		return nil, fmt.Errorf("jobs: %w", err)
	}

	entries, err := os.ReadDir(f.dir)
	if err != nil {
		return nil, fmt.Errorf("jobs: %w", err)
	}

	out := make(map[uint64]api.Job)
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), fileSuffix)
		id, err := strconv.ParseUint(name, 10, 64)
		if !ok || err != nil {
			continue
		}

		var r record
		err = durable.ReadJSON(f.path(id), fileBytesMax, &r)
		if err == nil && (r.Version != fileVersion || r.Job.ID != name) {
			err = fmt.Errorf("version %d of job %q, want %d of %s", r.Version, r.Job.ID, fileVersion, name)
		}

		if err != nil {
			log.Warn("a job's file cannot be read", "file", f.path(id), "err", err)
			r.Job = api.Job{
				ID:      name,
				Kind:    "unknown",
				Title:   "a job whose file cannot be read",
				State:   api.JobFailed,
				Problem: api.ProblemOf(err),
			}
		}

		out[id] = r.Job
	}

	return out, nil
}
