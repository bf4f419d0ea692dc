package points

import (
	"context"
	"path"
	"regexp"
	"strings"

	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
)

// mountDepthMax limits how many leading directories of a path may belong to a mount point.
const mountDepthMax = 16

// windowsPath matches a path that starts with a drive, a server or a backslash.
var windowsPath = regexp.MustCompile(`^(?:[A-Za-z]:|\\)?(\\.*)$`)

// hostPath is a path that may be as a host shows it. A volume does not record where it is mounted, so
// the part of the path that lies within the volume is found by trying.
type hostPath struct {
	candidates []string // the path without ever more of its leading directories
	best       int      // the first candidate that has fitted a point; len(candidates) if none has
}

func newHostPath(typed string) *hostPath {
	p := strings.TrimSpace(typed)
	if m := windowsPath.FindStringSubmatch(p); m != nil {
		p = strings.ReplaceAll(m[1], `\`, "/")
	}

	candidates := []string{p}
	hasLabel := strings.Contains(p, ":/")
	for rest := strings.Trim(p, "/"); !hasLabel && len(candidates) <= mountDepthMax; {
		var found bool
		if _, rest, found = strings.Cut(rest, "/"); !found {
			break
		}
		candidates = append(candidates, "/"+rest)
	}
	return &hostPath{candidates: candidates, best: len(candidates)}
}

// try looks for a better candidate in a point. A candidate fits if it exists, or if its directory
// exists and is not the root. So a missing file is not mistaken for a namesake higher up.
func (h *hostPath) try(ctx context.Context, files *origin.Files) {
	find := func(p string) *origin.FileAt {
		p, _ = pointdev.GuestPath(ctx, files, p) // a path that cannot be read does not fit
		file, _ := files.Find(ctx, p)
		return file
	}

	for i, p := range h.candidates[:h.best] {
		dir := path.Dir(path.Clean("/" + p))
		parent := find(dir)
		hasParent := dir != "/" && parent != nil && parent.Inode.Type == fs.Dir
		if hasParent || find(p) != nil {
			h.best = i
			return
		}
	}
}

// inVolume returns the candidate that has fitted best, or else the whole path.
func (h *hostPath) inVolume() string { return h.candidates[h.best%len(h.candidates)] }
