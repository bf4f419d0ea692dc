package auth

import (
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
)

// followStore returns a read-only store for a file that another process replaces. It never writes
// to dir.
func followStore(dir string) *store {
	return &store{path: filepath.Join(dir, storeName), follows: true}
}

// refresh reads a followed file again if it was replaced. While the file is missing or incomplete,
// there are no users and no tokens.
func (s *store) refresh() {
	if !s.follows {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	info, err := os.Stat(s.path)
	if seen := s.mu.seen; err == nil && seen != nil && os.SameFile(seen, info) && seen.ModTime().Equal(info.ModTime()) {
		return
	}

	c, err := s.load()
	if s.mu.seen = info; err != nil {
		c, s.mu.seen = content{}, nil
	}

	s.adoptLocked(c)
}

var errFollows = api.Advise(api.ErrUnavailable, "users and tokens can be changed only on the primary of the pair")
