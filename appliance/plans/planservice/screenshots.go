package planservice

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"image/png"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
)

// screenshotDir returns the directory of a run's screenshots. They stay on the run's node, because
// they are too large for Raft.
func (s *Service) screenshotDir(runID string) string {
	return filepath.Join(s.proc.Config.Data, "screenshots", runID)
}

// screenshotPath hashes the group's name, which a gateway has chosen.
func (s *Service) screenshotPath(runID, group string) string {
	sum := sha256.Sum256([]byte(group))
	return filepath.Join(s.screenshotDir(runID), fmt.Sprintf("%x.png", sum[:8]))
}

// SaveScreenshot implements planrun.Store.
func (w *worker) SaveScreenshot(_ context.Context, runID, group string, image []byte) error {
	if err := os.MkdirAll(w.screenshotDir(runID), 0o700); err != nil {
		return err
	}
	return durable.Replace(w.screenshotPath(runID, group), image)
}

// Screenshot implements admin.Runs.
func (s *Service) Screenshot(ctx context.Context, name, id, groupID string) ([]byte, error) {
	r, err := s.Run(ctx, name, id)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(r.Machines, func(m api.RunMachine) bool { return m.GroupID == groupID && m.Screenshot })
	if i < 0 {
		return nil, fmt.Errorf("%w: run %s has no screenshot of group %q", api.ErrNotFound, r.ID, groupID)
	}

	image, err := os.ReadFile(s.screenshotPath(r.ID, r.Machines[i].Group))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: the screenshots of run %s were stored on node %s", api.ErrNotFound, r.ID, r.Node)
	}
	if err != nil {
		return nil, err
	}
	if _, err := png.Decode(bytes.NewReader(image)); err != nil { // this verifies its checksums
		return nil, fmt.Errorf("%w: the screenshot of %s in run %s is damaged: %v", api.ErrNotFound, r.Machines[i].Group, r.ID, err)
	}
	return image, nil
}
