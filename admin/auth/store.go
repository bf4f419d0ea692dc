package auth

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	storeName     = "users.json"
	storeVersion  = 1
	storeBytesMax = 16 << 20
	usersMax      = 10_000
	tokensMax     = 10_000
)

// user is an account with a password.
type user struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Hash    string    `json:"hash"` // argon2id, PHC string format
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"` // when the password was last changed
}

// token is an API token.
type token struct {
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Machine string    `json:"machine,omitempty"` // of a Protector
	SHA256  string    `json:"sha256"`            // of the whole token, hexadecimal
	By      string    `json:"by"`                // who made it
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
}

// content is the content of users.json.
type content struct {
	Version int     `json:"version"`
	Users   []user  `json:"users"`  // by name
	Tokens  []token `json:"tokens"` // in order of creation
}

// store keeps users and tokens in one file. Safe for concurrent use.
type store struct {
	files   durable.Files
	path    string
	follows bool // another process writes the file
	mu      struct {
		sync.RWMutex
		content content
		byHash  map[string]int // index of a token by its SHA-256
		seen    os.FileInfo    // the version of a followed file that content is from
	}
}

// openStore loads the file in dir. If there is no file, the store is empty.
func openStore(files durable.Files, dir string) (*store, error) {
	if err := files.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("users: %w", err)
	}
	s := &store{files: files, path: filepath.Join(dir, storeName)}
	c, err := s.load()
	if err != nil {
		return nil, err
	}
	s.adoptLocked(c)
	return s, nil
}

// load reads and checks the file.
func (s *store) load() (content, error) {
	c := content{Version: storeVersion}
	if err := durable.ReadJSON(s.path, storeBytesMax, &c); err != nil && !errors.Is(err, os.ErrNotExist) {
		return c, fmt.Errorf("users: %w", err)
	}
	if c.Version != storeVersion {
		return c, fmt.Errorf("users: %s has version %d, want %d", s.path, c.Version, storeVersion)
	}

	for _, u := range c.Users {
		if _, err := parseHash(u.Hash); err != nil || !u.Role.May(Viewer) {
			return c, fmt.Errorf("users: %s is damaged at user %q with role %q: %w", s.path, u.Name, u.Role, err)
		}
	}

	return c, nil
}

func (s *store) adoptLocked(c content) {
	s.mu.content = c
	s.mu.byHash = make(map[string]int, len(c.Tokens))
	for i, t := range c.Tokens {
		s.mu.byHash[t.SHA256] = i
	}
}

// read calls look with the content, which look must not keep.
func (s *store) read(look func(c *content)) {
	s.refresh()
	s.mu.RLock()
	defer s.mu.RUnlock()
	look(&s.mu.content)
}

// change calls edit on a copy of the content and saves the result durably. If edit fails, nothing
// changes.
func (s *store) change(edit func(c *content) error) error {
	if s.follows {
		return errFollows
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	next := content{
		Version: storeVersion,
		Users:   slices.Clone(s.mu.content.Users),
		Tokens:  slices.Clone(s.mu.content.Tokens),
	}

	if err := edit(&next); err != nil {
		return err
	}
	if len(next.Users) > usersMax || len(next.Tokens) > tokensMax {
		return fmt.Errorf("%w: %d users and %d tokens are too many", api.ErrInvalid, len(next.Users), len(next.Tokens))
	}
	if err := s.files.ReplaceJSON(s.path, next); err != nil {
		return fmt.Errorf("users: %w", err)
	}

	s.adoptLocked(next)
	return nil
}

// user returns a copy of one user.
func (s *store) user(name string) (u user, ok bool) {
	s.read(func(c *content) {
		if i := c.find(name); i >= 0 {
			u, ok = c.Users[i], true
		}
	})
	return u, ok
}

// token returns the token with this hash.
func (s *store) token(sum string) (t token, ok bool) {
	s.refresh()
	s.mu.RLock()
	defer s.mu.RUnlock()
	i, ok := s.mu.byHash[sum]
	if ok {
		t = s.mu.content.Tokens[i]
	}
	return t, ok
}

func (c *content) find(name string) int {
	return slices.IndexFunc(c.Users, func(u user) bool { return u.Name == name })
}

// keepsAdmin refuses a change that would leave no admin with a password.
func (c *content) keepsAdmin() error {
	if slices.ContainsFunc(c.Users, func(u user) bool { return u.Role == Admin }) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: no admin would be left", api.ErrConflict), "make another user an admin first")
}
