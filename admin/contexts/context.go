package contexts

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Errors of this package.
var (
	ErrUnknown = errors.New("context not known")
	ErrTaken   = errors.New("a context with this name already exists")
	ErrInvalid = errors.New("contexts file not valid")
)

// Context is one daemon.
type Context struct {
	Name        string `yaml:"name" json:"name"`
	Admin       string `yaml:"admin" json:"admin"`                                 // HOST:PORT or an http or https URL
	Fingerprint string `yaml:"fingerprint,omitempty" json:"fingerprint,omitempty"` // SHA-256 of its certificate
	CAFile      string `yaml:"ca_file,omitempty" json:"ca_file,omitempty"`         // absolute; PEM; instead of Fingerprint
	TokenFile   string `yaml:"token_file,omitempty" json:"token_file,omitempty"`   // absolute
}

// Set is the content of the contexts file. It is not safe for concurrent use.
type Set struct {
	Current  string    `yaml:"current,omitempty"`
	Contexts []Context `yaml:"contexts"`
}

var (
	validName        = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)
	validFingerprint = regexp.MustCompile(`^(?i:sha256:?)?([0-9A-Fa-f]{2}:?){31}[0-9A-Fa-f]{2}$`)
)

// Check validates the context.
func (c Context) Check() error {
	switch {
	case !validName.MatchString(c.Name):
		return fmt.Errorf("context name %q: want 1 to 64 of a-z, 0-9, dot, dash and underscore, beginning with a letter or digit", c.Name)
	case c.Admin == "":
		return fmt.Errorf("context %s has no admin address", c.Name)
	case c.Fingerprint != "" && c.CAFile != "":
		return fmt.Errorf("context %s has both fingerprint and ca_file; keep only one", c.Name)
	case c.Fingerprint != "" && !validFingerprint.MatchString(c.Fingerprint):
		return fmt.Errorf("context %s: fingerprint %q is not a SHA-256 of 64 hexadecimal digits", c.Name, c.Fingerprint)
	}

	for key, file := range map[string]string{"ca_file": c.CAFile, "token_file": c.TokenFile} {
		if file != "" && !filepath.IsAbs(file) {
			return fmt.Errorf("context %s: %s %q is not an absolute path", c.Name, key, file)
		}
	}

	return c.checkAddress()
}

func (c Context) checkAddress() error {
	address := c.Admin
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}

	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("context %s: admin %q is neither HOST:PORT nor an http or https URL", c.Name, c.Admin)
	}
	if strings.HasPrefix(c.Admin, "http://") && (c.Fingerprint != "" || c.CAFile != "") {
		return fmt.Errorf("context %s: admin %q is without TLS, so no certificate can be checked", c.Name, c.Admin)
	}
	return nil
}

// Get returns the named context, or ErrUnknown.
func (s *Set) Get(name string) (Context, error) {
	if i := s.index(name); i >= 0 {
		return s.Contexts[i], nil
	}
	return Context{}, fmt.Errorf("%w: %q", ErrUnknown, name)
}

func (s *Set) index(name string) int {
	return slices.IndexFunc(s.Contexts, func(c Context) bool { return c.Name == name })
}

// Add adds a context. If the name exists, Add returns ErrTaken unless replace is set.
func (s *Set) Add(c Context, replace bool) error {
	if err := c.Check(); err != nil {
		return err
	}

	i := s.index(c.Name)
	switch {
	case i < 0:
		s.Contexts = append(s.Contexts, c)
	case !replace:
		return fmt.Errorf("%w: %q", ErrTaken, c.Name)
	default:
		s.Contexts[i] = c
	}

	return nil
}

// Use makes the named context the current one, or returns ErrUnknown. An empty name clears the
// current context.
func (s *Set) Use(name string) error {
	if name != "" && s.index(name) < 0 {
		return fmt.Errorf("%w: %q", ErrUnknown, name)
	}
	s.Current = name
	return nil
}

// Remove deletes a context, or returns ErrUnknown. If it was the current context, there is none
// afterwards.
func (s *Set) Remove(name string) error {
	i := s.index(name)
	if i < 0 {
		return fmt.Errorf("%w: %q", ErrUnknown, name)
	}
	s.Contexts = slices.Delete(s.Contexts, i, i+1)
	if s.Current == name {
		s.Current = ""
	}
	return nil
}
