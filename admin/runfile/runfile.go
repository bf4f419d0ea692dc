package runfile

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

const (
	runDir        = "run"
	addressesName = "addresses.json"
	tokenName     = "token"
	certName      = "admin.crt"
	tokenBytesMax = 256
)

// ErrNoDaemon reports that no daemon's run files were found.
var ErrNoDaemon = errors.New("no running daemon found")

// Daemon holds the address and credentials of a daemon.
type Daemon struct {
	Addresses   api.Addresses
	Token       string
	Certificate []byte // PEM certificate of the admin port; empty without TLS
}

// NewToken returns a fresh bearer token.
func NewToken() string { return "weir_" + rand.Text() }

// Announcement is the set of run files that a daemon has written. It is safe for concurrent use.
type Announcement struct {
	dir     string
	replace func(path string, b []byte) error
	mu      struct {
		sync.Mutex
		files     []string // that were written
		withdrawn bool
	}
}

// SetCertificate replaces the certificate of the admin port, PEM.
func (a *Announcement) SetCertificate(pem []byte) error {
	return a.write(filepath.Join(a.dir, certName), pem)
}

// Announce writes the addresses and the token into the data directory, and a pointer to that
// directory into the user's cache. An unwritable cache is not an error, but commands then need
// --data.
//
// replace writes one file atomically. The daemon passes durable.Replace, which this package does
// not import because the API client would then link Pebble's file system and its dependencies.
func Announce(data string, d Daemon, replace func(path string, b []byte) error) (*Announcement, error) {
	dir := filepath.Join(data, runDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}

	b, err := json.MarshalIndent(d.Addresses, "", "  ")
	if err != nil {
		return nil, err
	}

	a := &Announcement{dir: dir, replace: replace}
	if err := a.write(filepath.Join(dir, tokenName), []byte(d.Token+"\n")); err != nil {
		return nil, err
	}

	certificate := filepath.Join(dir, certName)
	if err := os.Remove(certificate); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("run file: %w", err) // left over from an earlier start
	}

	if len(d.Certificate) > 0 {
		if err := a.write(certificate, d.Certificate); err != nil {
			return nil, err
		}
	}

	if err := a.write(filepath.Join(dir, addressesName), append(b, '\n')); err != nil {
		a.Withdraw()
		return nil, err
	}

	if p, err := pointerPath(d.Addresses.Admin); err == nil && d.Addresses.Admin != "" {
		a.writePointer(p, data)
	}
	return a, nil
}

// writePointer writes the pointer from the admin address to the data directory.
func (a *Announcement) writePointer(path, data string) {
	abs, err := filepath.Abs(data)
	if err != nil || os.MkdirAll(filepath.Dir(path), 0o700) != nil {
		return
	}
	if b, err := json.Marshal(pointer{Data: abs}); err == nil {
		_ = a.write(path, b) // only a convenience
	}
}

// write replaces path atomically, so that a reader never sees a partial file.
func (a *Announcement) write(path string, b []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.withdrawn {
		return nil
	}
	if err := a.replace(path, b); err != nil {
		return fmt.Errorf("run file: %w", err)
	}
	a.mu.files = append(a.mu.files, path)
	return nil
}

// Withdraw removes what Announce wrote.
func (a *Announcement) Withdraw() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.withdrawn = true
	for _, f := range a.mu.files {
		_ = os.Remove(f) // gone already, or replaced by a later daemon that overwrites it anyway
	}
}

type pointer struct {
	Data string `json:"data"`
}

func pointerPath(address string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	name := strings.NewReplacer(":", "_", "/", "_", "%", "_").Replace(address) + ".json"
	return filepath.Join(cache, "weir", "run", name), nil
}

// InDir reads the run files in a daemon's data directory.
func InDir(data string) (Daemon, error) {
	var d Daemon
	b, err := os.ReadFile(filepath.Join(data, runDir, addressesName))
	if errors.Is(err, os.ErrNotExist) {
		return d, fmt.Errorf("%w in %s", ErrNoDaemon, data)
	}
	if err != nil {
		return d, fmt.Errorf("addresses of the daemon: %w", err)
	}
	if err := json.Unmarshal(b, &d.Addresses); err != nil {
		return d, fmt.Errorf("addresses of the daemon: %w", err)
	}

	d.Certificate, err = os.ReadFile(filepath.Join(data, runDir, certName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return d, fmt.Errorf("certificate of the daemon: %w", err)
	}

	d.Token, err = readToken(filepath.Join(data, runDir, tokenName))
	return d, err
}

// At reads the run files of the current user's daemon that listens on address. It returns
// ErrNoDaemon if there is none.
func At(address string) (Daemon, error) {
	path, err := pointerPath(address)
	if err != nil {
		return Daemon{}, fmt.Errorf("%w: %w", ErrNoDaemon, err)
	}

	b, err := os.ReadFile(path)
	if err != nil {
		return Daemon{}, fmt.Errorf("%w at %s", ErrNoDaemon, address)
	}

	var p pointer
	if err := json.Unmarshal(b, &p); err != nil {
		return Daemon{}, fmt.Errorf("%s: %w", path, err)
	}

	d, err := InDir(p.Data)
	if err == nil && d.Addresses.Admin != address {
		return Daemon{}, fmt.Errorf("%w at %s", ErrNoDaemon, address)
	}
	return d, err
}

func readToken(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("token of the daemon: %w", err)
	}
	if !info.Mode().IsRegular() || info.Size() > tokenBytesMax {
		return "", fmt.Errorf("token of the daemon: %s is not a token file", path)
	}

	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("token of the daemon: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}
