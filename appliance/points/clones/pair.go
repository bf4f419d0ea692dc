package clones

import (
	"context"
	"io/fs"
	"os"
)

// DamagedFiles returns the files, relative to the data directory, of the clones that have a fault.
// If scrub is true, it first reads all clones at the rate of a pair's resync.
func (s *CloneManager) DamagedFiles(ctx context.Context, scrub bool) (paths []string, err error) {
	if scrub {
		if err := s.set.Scrub(ctx, int64(s.proc.Config.Pair.ResyncRate)); err != nil {
			s.proc.Log.Warn("the scrub of the clones before a resync is incomplete", "err", err)
		}
	}

	for _, c := range s.set.List() {
		if c.Fault() != nil {
			files, _ := fs.Glob(os.DirFS(s.proc.Config.Data), "clones/"+c.Spec().ID.String()+".*") // the pattern is valid
			paths = append(paths, files...)
		}
	}

	return paths, ctx.Err()
}
