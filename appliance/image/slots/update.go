package slots

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/errkind"
)

// ErrUpdate means that an update file is invalid or damaged.
var ErrUpdate = errors.New("update file")

// ManifestName is the first entry of an update file.
const ManifestName = "weir-update.json"

const (
	formatVersion    = 1
	manifestBytesMax = 64 << 10
)

// parts maps the files of a version to their maximum sizes in bytes.
var parts = map[string]int64{"vmlinuz": 128 << 20, "initrd": 256 << 20, "root.squashfs": 2 << 30, "entry.cfg": 4096}

// Manifest describes the content of an update file.
type Manifest struct {
	Format    int             `json:"format"`
	Version   string          `json:"version"`
	Files     map[string]Part `json:"files"`
	Signature *Signature      `json:"signature,omitempty"` // covers all other fields; early versions ignore it
}

// Part is a file of a version.
type Part struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // in hexadecimal
}

func (m *Manifest) check() error {
	switch {
	case m.Format != formatVersion:
		return fmt.Errorf("%w: format %d, this version reads %d: update to an intermediate version first", ErrUpdate, m.Format, formatVersion)
	case !version.MatchString(m.Version):
		return fmt.Errorf("%w: version %q", ErrUpdate, m.Version)
	case len(m.Files) != len(parts):
		return fmt.Errorf("%w: %d files, want %d", ErrUpdate, len(m.Files), len(parts))
	}

	for name, p := range m.Files {
		bytesMax, known := parts[name]
		if sum, err := hex.DecodeString(p.SHA256); !known || p.Bytes < 1 || p.Bytes > bytesMax || err != nil || len(sum) != sha256.Size {
			return fmt.Errorf("%w: part %q of %d bytes with digest %q", ErrUpdate, name, p.Bytes, p.SHA256)
		}
	}

	return nil
}

// readManifest reads the first entry.
func readManifest(t *tar.Reader) (Manifest, *tar.Header, error) {
	var m Manifest
	h, err := t.Next()
	if err != nil {
		return m, nil, fmt.Errorf("this is not an %w: %w", ErrUpdate, err)
	}
	if h.Name != ManifestName || h.Size > manifestBytesMax {
		return m, nil, fmt.Errorf("%w: it begins with %q of %d bytes, want %s", ErrUpdate, h.Name, h.Size, ManifestName)
	}
	if err := json.NewDecoder(t).Decode(&m); err != nil {
		return m, nil, fmt.Errorf("%w: %s: %w", ErrUpdate, ManifestName, err)
	}
	return m, h, m.check()
}

// Peek returns the manifest of the update file r, without reading or verifying its parts.
func Peek(r io.Reader) (Manifest, error) {
	m, _, err := readManifest(tar.NewReader(r))
	return m, err
}

// Overrides lists the safety checks that the user has chosen to override.
type Overrides struct {
	Unsigned bool // allow a file that no trusted key has signed
	Older    bool // allow a downgrade, which may bring back a bug that has since been fixed
}

// Install installs an update next to the current version and schedules a trial of it for the next
// boot. It removes all other versions. Unless agreed overrides the check, it writes nothing and
// returns ErrUnsigned if none of b.Keys has signed the file, or ErrOlder if the version is older
// than Env.Floor. On success, the new version has been synced and read back. After an error, the
// current version still boots.
func (b *Boot) Install(ctx context.Context, r io.Reader, agreed Overrides) (Manifest, error) {
	t := tar.NewReader(r)
	m, _, err := readManifest(t)
	if err != nil {
		return m, err
	}

	unlock, err := b.lock()
	if err != nil {
		return m, err
	}
	defer unlock()

	e, err := b.admit(m, agreed)
	if err != nil {
		return m, err
	}

	e.Next, e.Previous = "", ""

	return m, b.writable(ctx, func() error {
		if err := b.setEnv(e); err != nil {
			return err
		}
		if err := b.removeExcept(e.Current, b.Running()); err != nil {
			return err
		}
		if err := b.unpack(ctx, t, m); err != nil {
			return errors.Join(err, b.removeExcept(e.Current, b.Running()))
		}
		e.Next = m.Version
		return b.setEnv(e)
	})
}

// Check returns the error with which Install would refuse an update before it writes anything. It
// reads only the manifest.
func (b *Boot) Check(r io.Reader, agreed Overrides) error {
	m, err := Peek(r)
	if err == nil {
		_, err = b.admit(m, agreed)
	}
	return err
}

// admit checks the signature, version and size of an update, and returns the content of boot.env.
func (b *Boot) admit(m Manifest, agreed Overrides) (Env, error) {
	keys, err := b.trustedKeys()
	if err != nil {
		return Env{}, err
	}
	if err := m.Verify(keys); err != nil && !(agreed.Unsigned && errors.Is(err, ErrUnsigned)) {
		return Env{}, err
	}

	e, err := b.Env()
	if err != nil {
		return Env{}, err
	}
	if m.Version == e.Current || m.Version == b.Running() {
		return Env{}, errkind.Conflict.Errorf("version %s: this version is the current one", m.Version)
	}
	if b.OnTrial() && b.Running() != e.Current {
		return Env{}, errkind.Conflict.Errorf("version %s: the running version is still on trial: wait until it is confirmed", b.Running())
	}
	if err := b.checkOpensData(m.Version); err != nil {
		return Env{}, err
	}
	if Older(m.Version, e.Floor) && !agreed.Older {
		return Env{}, fmt.Errorf("%w: it holds version %s, and %s has already run here", ErrOlder, m.Version, e.Floor)
	}
	return e, b.checkSpace(m, e.Current, b.Running())
}

// removeExcept removes all versions except the named ones.
func (b *Boot) removeExcept(names ...string) error {
	list, err := os.ReadDir(b.versionDir(""))
	if err != nil {
		return err
	}

	for _, d := range list {
		kept := !d.IsDir()
		for _, n := range names {
			kept = kept || d.Name() == n
		}
		if kept {
			continue
		}
		if err := os.RemoveAll(b.versionDir(d.Name())); err != nil {
			return err
		}
	}

	return nil
}

// unpack writes the parts of a version and verifies them by reading them back.
func (b *Boot) unpack(ctx context.Context, t *tar.Reader, m Manifest) error {
	part := b.versionDir(m.Version + ".new")
	if err := os.Mkdir(part, 0o755); err != nil {
		return err
	}

	for range m.Files {
		h, err := t.Next()
		if err != nil {
			return fmt.Errorf("%w: it ends early: %w", ErrUpdate, err)
		}

		want, known := m.Files[h.Name]
		if !known || h.Size != want.Bytes {
			return fmt.Errorf("%w: entry %q of %d bytes is not in its manifest", ErrUpdate, h.Name, h.Size)
		}
		if err := ctx.Err(); err != nil {
			return err
		}

		path := filepath.Join(part, h.Name)
		if err := write(path, t); errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("%w: it ends early, in %s", ErrUpdate, h.Name)
		} else if err != nil {
			return err
		}

		if err := verify(path, want); err != nil {
			return err
		}
	}

	if err := durable.SyncOSDir(part); err != nil {
		return err
	}

	for name := range m.Files {
		if _, err := os.Stat(filepath.Join(part, name)); err != nil {
			return fmt.Errorf("%w: part missing: %w", ErrUpdate, err)
		}
	}

	return durable.Rename(part, b.versionDir(m.Version))
}

// write creates and syncs a file, and drops it from the page cache so that verify reads from the
// disk.
func write(path string, r io.Reader) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	if err == nil {
		err = f.Sync()
	}
	adviseErr := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	return errors.Join(err, adviseErr, f.Close())
}

func verify(path string, want Part) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	h := sha256.New()
	n, err := io.Copy(h, f)
	if err != nil {
		return err
	}
	if got := hex.EncodeToString(h.Sum(nil)); n != want.Bytes || got != want.SHA256 {
		return fmt.Errorf("%w: %s has %d bytes with digest %s, want %d with %s", ErrUpdate, filepath.Base(path), n, got, want.Bytes, want.SHA256)
	}
	return nil
}
