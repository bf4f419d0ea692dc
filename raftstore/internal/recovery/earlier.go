package recovery

import (
	"bytes"
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
)

// earlierPrefix starts the names of the files that hold the groups' metadata from before a recovery
// that has dropped points.
const earlierPrefix = "groups.before."

func saveEarlier(dir string, states []*meta.State) error {
	for _, s := range states {
		var b bytes.Buffer
		if _, err := s.GroupMetadata().WriteTo(&b); err != nil {
			return err
		}
		if err := durable.Replace(filepath.Join(dir, earlierPrefix+ident.NewUUID().String()), b.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

// readEarlier skips unreadable files, because a recovery can do without them.
func readEarlier(dir string, log *slog.Logger) (states []*meta.State) {
	files, _ := os.ReadDir(dir) // the index in it has just been read
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), earlierPrefix) {
			continue
		}
		b, readErr := os.ReadFile(filepath.Join(dir, f.Name()))
		if s, err := meta.Restore(bytes.NewReader(b)); err == nil {
			states = append(states, s)
		} else {
			log.Warn("the names of dropped snapshots cannot be read", "file", f.Name(), "err", cmp.Or(readErr, err))
		}
	}

	return states
}
