package keys

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// ErrRing means that key data is corrupt, for example that neither file of the ring can be read.
var ErrRing = errors.New("key ring is damaged")

// The files in the ring's directory. Both have the same content, because losing the ring would make
// all encrypted data unreadable.
const (
	ringName = "ring"
	copyName = "ring.copy"
)

// Options configure a Ring.
type Options struct {
	FS      vfs.FS           // default: the operating system's
	Wrapper Wrapper          // wraps new keys; if nil, the ring must be empty
	Older   []Wrapper        // unwrap keys that Wrapper did not wrap; Open rewraps those keys
	Rewrap  bool             // rewrap every key at Open
	Encrypt bool             // encrypt new packs; otherwise the keys only decrypt existing data
	Now     func() time.Time // default time.Now; a key's creation time is only informational
	Logger  *slog.Logger     // default: discard
}

// Ring is the set of a node's data keys. It is safe for concurrent use. Only one Ring may be open
// on a directory.
type Ring struct {
	dir string
	opt Options

	addMu sync.Mutex // held while a key is added, because wrapping can be slow

	mu      sync.RWMutex
	entries []entry
	secrets map[ID]*secret
	active  map[ident.GroupID]ID
}

// Open opens the ring in dir and unwraps all of its keys. It durably rewraps with opt.Wrapper the
// keys that another wrapper had wrapped. It returns ErrKey, naming the group and key, if a key
// cannot be unwrapped, and otherwise ErrRing or ErrVersion.
func Open(ctx context.Context, dir string, opt Options) (*Ring, error) {
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}

	r := &Ring{dir: dir, opt: opt, secrets: map[ID]*secret{}, active: map[ident.GroupID]ID{}}
	stale, err := r.load()
	if err != nil {
		return nil, fmt.Errorf("key ring %s: %w", dir, err)
	}

	changed, err := r.unwrap(ctx)
	if err == nil && (changed || stale) {
		err = r.save(r.entries)
	}
	if err != nil {
		return nil, fmt.Errorf("key ring %s: %w", dir, err)
	}
	return r, nil
}

// load reads the ring, from the copy if necessary, and reports whether either file must be
// rewritten.
func (r *Ring) load() (stale bool, err error) {
	first, firstErr := r.read(ringName)
	second, secondErr := r.read(copyName)
	switch {
	case errors.Is(firstErr, fs.ErrNotExist) && errors.Is(secondErr, fs.ErrNotExist):
		return false, nil
	case errors.Is(firstErr, ErrVersion) || errors.Is(secondErr, ErrVersion):
		return false, errors.Join(firstErr, secondErr)
	case firstErr == nil:
		r.entries = first
		return secondErr != nil || !slices.EqualFunc(first, second, same), nil
	case secondErr == nil:
		r.opt.Logger.Error("the key ring cannot be read; restoring it from its second copy", "folder", r.dir, "err", firstErr)
		r.entries = second
		return true, nil
	}

	return false, errors.Join(firstErr, secondErr)
}

func same(a, b entry) bool {
	return a.id == b.id && a.active == b.active && a.kind == b.kind && a.by == b.by && slices.Equal(a.wrapped, b.wrapped)
}

func (r *Ring) path(name string) string { return r.opt.FS.PathJoin(r.dir, name) }

func (r *Ring) read(name string) ([]entry, error) {
	b, err := durable.ReadFile(r.opt.FS, r.path(name), ringBytesMax)
	if err != nil {
		return nil, err
	}
	entries, err := decodeRing(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return entries, nil
}

// save durably writes entries to both files of the ring.
func (r *Ring) save(entries []entry) error {
	if err := durable.MkdirAll(r.opt.FS, r.dir); err != nil {
		return err
	}
	b := encodeRing(entries)
	for _, name := range []string{ringName, copyName} {
		if err := durable.WriteFile(r.opt.FS, r.path(name), r.path(name+".tmp"), b); err != nil {
			return err
		}
	}
	return nil
}

// unwrap unwraps every key, and rewraps those that the current wrapper did not wrap.
func (r *Ring) unwrap(ctx context.Context) (changed bool, err error) {
	for i := range r.entries {
		e := &r.entries[i]
		key, w, err := r.unwrapAny(ctx, *e)
		if err != nil {
			return false, err
		}

		if w != r.opt.Wrapper || r.opt.Rewrap {
			if *e, err = wrapping(ctx, r.opt.Wrapper, *e, key); err != nil {
				return false, err
			}
			changed = true
		}

		if err := r.insert(*e, key); err != nil {
			return false, err
		}
	}

	return changed, nil
}

// wrapperOf returns the configured wrapper that matches e.
func (r *Ring) wrapperOf(e *entry) (Wrapper, error) {
	if r.opt.Wrapper == nil {
		return nil, fmt.Errorf("%w: group %s, key %s: neither a key file nor a command is configured, and packs here are encrypted: "+
			"set encryption.key_file or encryption.command (new_packs: off if new packs are to be in the clear)", ErrKey, e.group, e.id)
	}

	for _, w := range append([]Wrapper{r.opt.Wrapper}, r.opt.Older...) {
		if w.kind() == e.kind && w.fingerprint() == e.by {
			return w, nil
		}
	}

	by := "a command"
	if e.kind == byFile {
		by = fmt.Sprintf("the key file with fingerprint %s", e.by)
	}

	return nil, fmt.Errorf("%w: group %s, key %s: it is wrapped by %s, configured is %s: give the right one, "+
		"under encryption.older if it is to be replaced", ErrKey, e.group, e.id, by, r.opt.Wrapper)
}

// insert adds an unwrapped key to the in-memory maps.
func (r *Ring) insert(e entry, key []byte) error {
	s, err := newSecret(key)
	if err != nil {
		return err
	}
	r.secrets[e.id] = s
	if e.active {
		r.active[e.group] = e.id
	}
	return nil
}

// Encrypting reports whether new packs are encrypted. It returns false for a nil Ring.
func (r *Ring) Encrypting() bool { return r != nil && r.opt.Encrypt && r.opt.Wrapper != nil }

// Encrypter returns the Encrypter for a group's new packs, or nil if they are not to be encrypted.
// The first call for a group durably creates its data key. It fails with ErrKey or a file system
// error.
func (r *Ring) Encrypter(ctx context.Context, group ident.GroupID) (*Encrypter, error) {
	if !r.Encrypting() {
		return nil, nil
	}
	if s := r.encrypter(group); s != nil {
		return s, nil
	}

	r.addMu.Lock()
	defer r.addMu.Unlock()

	if s := r.encrypter(group); s != nil {
		return s, nil
	}
	if _, err := r.makeKey(ctx, group); err != nil {
		return nil, err
	}
	return r.encrypter(group), nil
}

func (r *Ring) encrypter(group ident.GroupID) *Encrypter {
	r.mu.RLock()
	defer r.mu.RUnlock()
	id, ok := r.active[group]
	if !ok {
		return nil
	}
	return &Encrypter{group: group, id: id, secret: r.secrets[id]}
}

// Rotate creates a new data key for a group, which encrypts its new packs from then on. Existing
// data stays readable. Rotate fails with ErrKey or a file system error.
func (r *Ring) Rotate(ctx context.Context, group ident.GroupID) (ID, error) {
	if r.opt.Wrapper == nil {
		return ID{}, fmt.Errorf("%w: group %s: neither a key file nor a command is configured", ErrKey, group)
	}
	r.addMu.Lock()
	defer r.addMu.Unlock()
	return r.makeKey(ctx, group)
}

// makeKey creates a data key and makes it the group's active key. The caller must hold r.addMu.
func (r *Ring) makeKey(ctx context.Context, group ident.GroupID) (ID, error) {
	var id ID
	for r.known(id) || id == (ID{}) {
		_, _ = rand.Read(id[:]) // never fails
	}

	key := make([]byte, KeyBytes)
	_, _ = rand.Read(key)
	e := entry{group: group, id: id, created: r.opt.Now().Truncate(time.Second), active: true}
	e, err := wrapping(ctx, r.opt.Wrapper, e, key)
	if err != nil {
		return ID{}, err
	}

	next := slices.Clone(r.entries)
	for i := range next {
		next[i].active = next[i].active && next[i].group != group
	}

	next = append(next, e)
	if err := r.save(next); err != nil {
		return ID{}, fmt.Errorf("key ring %s: new key of group %s: %w", r.dir, group, err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	r.entries = next
	r.opt.Logger.Info("new data key", "group", group, "key", id, "wrapped_by", r.opt.Wrapper.String())
	return id, r.insert(e, key)
}

func (r *Ring) known(id ID) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.secrets[id] != nil
}

// Open decrypts a ciphertext, given its associated data. The result does not alias encrypted. Open
// returns ErrKey if the ring is nil or lacks the key, ErrDamaged if the ciphertext is corrupt, or
// ErrVersion.
func (r *Ring) Open(encrypted, with []byte) ([]byte, error) {
	group, id, err := Owner(encrypted)
	if err != nil {
		return nil, err
	}

	s, err := r.secret(group, id)
	if err != nil {
		return nil, err
	}

	plain, err := s.open(encrypted[encryptedFixed:], bind(encrypted[:encryptedFixed], with))
	if err != nil {
		return nil, fmt.Errorf("group %s, key %s: %w", group, id, err)
	}
	return plain, nil
}

// HeadBytes is how many bytes of a ciphertext Has needs.
const HeadBytes = Overhead

// Has returns ErrKey if the ring, which may be nil, lacks the key of the ciphertext that starts
// with head. It returns nil if the ring has the key, or if head is not a valid header.
func (r *Ring) Has(head []byte) error {
	group, id, err := Owner(head)
	if err != nil {
		return nil
	}
	_, err = r.secret(group, id)
	return err
}

func (r *Ring) secret(group ident.GroupID, id ID) (*secret, error) {
	if r == nil {
		return nil, fmt.Errorf("%w: group %s, key %s: this node has no key ring", ErrKey, group, id)
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.secrets[id]
	if s == nil {
		return nil, fmt.Errorf("%w: group %s, key %s is not in the key ring %s: restore the ring from a backup", ErrKey, group, id, r.dir)
	}
	return s, nil
}

// Info describes a data key.
type Info struct {
	Group   ident.GroupID
	ID      ID
	Created time.Time // by the node's clock, with a resolution of seconds
	Active  bool      // new packs of the group are encrypted with it
	Wrapped string    // describes the wrapper
}

// List returns all keys, sorted by group and then oldest first.
func (r *Ring) List() []Info {
	r.mu.RLock()
	defer r.mu.RUnlock()

	out := make([]Info, 0, len(r.entries))
	for _, e := range r.entries {
		by := "command"
		if e.kind == byFile {
			by = "key file " + e.by.String()
		}
		out = append(out, Info{Group: e.group, ID: e.id, Created: e.created, Active: e.active, Wrapped: by})
	}

	slices.SortStableFunc(out, func(a, b Info) int { return cmp.Compare(a.Group.String(), b.Group.String()) })
	return out
}
