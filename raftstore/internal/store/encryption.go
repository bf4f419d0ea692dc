package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
)

// Encryption configures how a node encrypts its packs at rest, with data keys that a key file or a
// command wraps. At most one of KeyFile and Command is set. Packs that were stored earlier stay
// unencrypted and readable.
type Encryption struct {
	KeyFile       string   // 64 hexadecimal digits, or 32 bytes
	Command       []string // program and arguments; see keys.Command
	OlderKeyFiles []string // tried on keys that KeyFile or Command cannot unwrap; those are wrapped again at Open
	OlderCommand  []string
	Off           bool // do not encrypt new packs; the keys only decrypt existing ones
}

func (e Encryption) set() bool { return e.KeyFile != "" || len(e.Command) > 0 }

// wrapper returns the wrapper for new keys, or nil if none is configured.
func (e Encryption) wrapper() (keys.Wrapper, error) {
	switch {
	case e.KeyFile != "" && len(e.Command) > 0:
		return nil, fmt.Errorf("%w: encryption by a key file or by a command, not both", port.ErrOptions)
	case e.KeyFile != "":
		return keys.OpenFile(e.KeyFile)
	case len(e.Command) > 0:
		return keys.NewCommand(e.Command)
	}
	return nil, nil
}

func (e Encryption) older() ([]keys.Wrapper, error) {
	var out []keys.Wrapper
	for _, path := range e.OlderKeyFiles {
		w, err := keys.OpenFile(path)
		if err != nil {
			return nil, err
		}
		out = append(out, w)
	}

	if len(e.OlderCommand) > 0 {
		w, err := keys.NewCommand(e.OlderCommand)
		if err != nil {
			return nil, err
		}
		out = append(out, w)
	}

	return out, nil
}

// Open opens the key ring in dir. With rewrap, every key is wrapped again.
func (e Encryption) Open(ctx context.Context, dir string, rewrap bool, log *slog.Logger) (*keys.Ring, error) {
	opt := keys.Options{Encrypt: !e.Off, Rewrap: rewrap, Logger: log}
	w, err := e.wrapper()
	if err != nil {
		return nil, fmt.Errorf("encryption: %w", err)
	}
	if w != nil {
		opt.Wrapper = w
	}
	if opt.Older, err = e.older(); err != nil {
		return nil, fmt.Errorf("encryption: %w", err)
	}

	for _, w := range append([]keys.Wrapper{opt.Wrapper}, opt.Older...) {
		if c, ok := w.(*keys.Command); ok {
			c.Logger = log
		}
	}

	return keys.Open(ctx, dir, opt)
}

// OpenKeys opens a node's key ring. It returns nil if the node does not encrypt and never did.
func OpenKeys(ctx context.Context, dir string, e Encryption, log *slog.Logger) (*keys.Ring, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && !e.set() {
		return nil, nil
	}
	return e.Open(ctx, dir, false, log)
}

// checkStorePackKeys fails if store packs are encrypted with keys that the ring lacks. The node
// must not continue with a new ring or an older copy: restoring the right ring later would lose the
// keys of everything encrypted in between.
func (s *Store) checkStorePackKeys(set *replica.Set) error {
	if s.Keys == nil || !s.Keys.Encrypting() && len(s.Keys.List()) == 0 {
		return nil
	}

	err, state := set.MissingKey(), "an older copy"
	if len(s.Keys.List()) == 0 {
		state = "gone"
	}

	if err != nil {
		return fmt.Errorf("the key ring %s is %s, and packs here are encrypted: restore the newest copy, or empty the directory of the node "+
			"and let it join again: %w", s.folder.Path("keys"), state, err)
	}

	return nil
}

// checkWirePackKeys fails if wire packs are encrypted with keys that the ring lacks, as happens
// when an older copy of the ring was restored. Such packs would count as stored although they
// cannot be read.
func (s *Store) checkWirePackKeys() error {
	if s.Keys == nil {
		return nil
	}
	missing, err := s.Packs.MissingKey()
	if err != nil {
		return fmt.Errorf("%d packs here are encrypted with keys that the key ring %s does not have: it is an older copy; restore the newest copy, "+
			"or empty the directory of the node and let it join again: %w", missing, s.folder.Path("keys"), err)
	}
	return nil
}

// KeyRing is the key ring of a stopped node, opened for key management commands.
type KeyRing struct {
	ring *keys.Ring
	lock *os.File
}

// OpenKeyRing opens the key ring in a node's data directory, and locks the directory until Close.
// With rewrap, every data key is wrapped again. It returns keys.ErrKey if a key cannot be
// unwrapped, and fs.ErrNotExist if the directory is not a node's.
func OpenKeyRing(ctx context.Context, dataDir string, e Encryption, rewrap bool, log *slog.Logger) (*KeyRing, error) {
	if _, err := os.Stat(filepath.Join(dataDir, consensus.IdentityFile)); err != nil {
		return nil, fmt.Errorf("%s is not the directory of a provider node: %w", dataDir, err)
	}

	lock, err := consensus.LockDataDir(dataDir)
	if err != nil {
		return nil, err
	}

	ring, err := e.Open(ctx, filepath.Join(dataDir, "keys"), rewrap, log)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &KeyRing{ring, lock}, nil
}

// List describes the data keys in the ring.
func (r *KeyRing) List() []keys.Info { return r.ring.List() }

// RotateAll creates a new data key for new packs, for every group in the ring or, if only is not
// zero, for that group.
func (r *KeyRing) RotateAll(ctx context.Context, only ident.GroupID) error {
	done := map[ident.GroupID]bool{}
	for _, k := range r.ring.List() {
		if done[k.Group] || !only.IsZero() && k.Group != only {
			continue
		}
		done[k.Group] = true
		if _, err := r.ring.Rotate(ctx, k.Group); err != nil {
			return err
		}
	}

	if !only.IsZero() && !done[only] {
		return fmt.Errorf("%w: group %s has none in this ring", keys.ErrKey, only)
	}
	return nil
}

// Close unlocks the data directory.
func (r *KeyRing) Close() error { return r.lock.Close() }
