package backup

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Errors that callers may need to distinguish.
var (
	ErrDamaged = errors.New("backup is damaged")
	ErrInUse   = errors.New("data directory holds a configuration")
)

const (
	version     = 1
	contentName = "weir-backup.json"
	fileMax     = 16 << 20 // maximum size of one file, in bytes
	filesMax    = 1 << 14
)

// parts lists the files and directory trees in a data directory that hold configuration.
var parts = []string{"gateway.json", "gateway.json.backup", "group-records", "vms.json", "vms.json.backup", "access", "admin", certsPart, "hooks", "nbd-tls", "web"}

// A node keeps a copy of its cluster's settings in ClusterFile. Load stores it as
// RestoredClusterFile, which the node applies once.
const (
	ClusterFile         = "admin/cluster.json"
	RestoredClusterFile = "admin/cluster.restored.json"
)

// content is the manifest, which is the first file of a backup.
type content struct {
	Version int       `json:"version"`
	Made    time.Time `json:"made"`
	Files   []entry   `json:"files"`
}

type entry struct {
	Name string      `json:"name"` // slash-separated path relative to the data directory
	Mode fs.FileMode `json:"mode"`
	Sum  string      `json:"sha256"`
	data []byte
}

// certsPart is the only part that may be stored outside the data directory.
const certsPart = "certs"

// Save writes a backup of the configuration in dir. It reads the certificates from certs, or from
// dir if certs is empty. It is safe to call while the daemon runs, because the daemon replaces each
// file atomically.
func Save(w io.Writer, dir, certs string, now time.Time) error {
	c := content{Version: version, Made: now.UTC()}
	for _, p := range parts {
		root := filepath.Join(dir, p)
		if p == certsPart && certs != "" {
			root = certs
		}

		err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			return c.add(p, root, name)
		})
		if err != nil {
			return fmt.Errorf("backup: %w", err)
		}
	}

	if len(c.Files) == 0 {
		return fmt.Errorf("backup: %s holds no configuration: %w", dir, fs.ErrNotExist)
	}
	return c.write(w)
}

// add adds the file name to the backup. The file is below root, which is the location of part.
func (c *content) add(part, root, name string) error {
	st, err := os.Stat(name)
	if err != nil {
		return err
	}
	if st.Size() > fileMax {
		return fmt.Errorf("%s has %d bytes, and the limit for configuration is %d", name, st.Size(), fileMax)
	}

	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}

	rel, err := filepath.Rel(root, name)
	if err != nil {
		return err
	}

	c.Files = append(c.Files, entry{path.Join(part, filepath.ToSlash(rel)), st.Mode().Perm(), fmt.Sprintf("%x", sha256.Sum256(b)), b})
	return nil
}

func (c *content) write(w io.Writer) error {
	head, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}

	t := tar.NewWriter(w)
	for _, f := range append([]entry{{Name: contentName, Mode: 0o600, data: head}}, c.Files...) {
		h := &tar.Header{
			Name:     f.Name,
			Mode:     int64(f.Mode),
			Size:     int64(len(f.data)),
			ModTime:  c.Made,
			Typeflag: tar.TypeReg,
		}

		if err := t.WriteHeader(h); err != nil {
			return err
		}
		if _, err := t.Write(f.data); err != nil {
			return err
		}
	}

	return t.Close()
}

// Load restores a backup into dir, which must not contain a configuration, and returns the names of
// the restored files. It verifies the whole backup before it writes the first file. All files are
// on stable storage on return.
func Load(r io.Reader, dir string) ([]string, error) {
	c, err := read(r)
	if err != nil {
		return nil, err
	}

	for _, p := range append([]string{"groups", "provider"}, parts...) {
		if _, err := os.Lstat(filepath.Join(dir, p)); err == nil {
			return nil, fmt.Errorf("%w: %s; restore into an empty directory", ErrInUse, filepath.Join(dir, p))
		}
	}

	var names []string
	for _, f := range c.Files {
		if f.Name == ClusterFile {
			f.Name = RestoredClusterFile
		}
		if err := put(dir, f); err != nil {
			return names, fmt.Errorf("restoring %s: %w", f.Name, err)
		}
		names = append(names, f.Name)
	}

	return names, nil
}

// read reads and checks a whole backup.
func read(r io.Reader) (*content, error) {
	t := tar.NewReader(r)
	head, err := next(t, contentName)
	if err != nil {
		return nil, err
	}

	var c content
	if err := json.Unmarshal(head, &c); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, contentName, err)
	}

	switch {
	case c.Version != version:
		return nil, fmt.Errorf("the backup has version %d, and this build reads version %d", c.Version, version)
	case len(c.Files) > filesMax:
		return nil, fmt.Errorf("%w: %d files", ErrDamaged, len(c.Files))
	}

	for i := range c.Files {
		f := &c.Files[i]
		top, _, _ := strings.Cut(f.Name, "/")
		if !fs.ValidPath(f.Name) || path.Clean(f.Name) != f.Name || !slices.Contains(parts, top) {
			return nil, fmt.Errorf("%w: file %q is not part of a configuration", ErrDamaged, f.Name)
		}
		if f.data, err = next(t, f.Name); err != nil {
			return nil, err
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(f.data)); got != f.Sum {
			return nil, fmt.Errorf("%w: %s has SHA-256 %s, want %s", ErrDamaged, f.Name, got, f.Sum)
		}
	}

	return &c, nil
}

// next reads the next file of the archive, which must have the name given.
func next(t *tar.Reader, name string) ([]byte, error) {
	h, err := t.Next()
	if err != nil {
		return nil, fmt.Errorf("%w: where %s should be: %w", ErrDamaged, name, err)
	}
	if h.Name != name || h.Typeflag != tar.TypeReg || h.Size > fileMax {
		return nil, fmt.Errorf("%w: %q of %d bytes where %s should be", ErrDamaged, h.Name, h.Size, name)
	}

	b, err := io.ReadAll(t)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return b, nil
}

func put(dir string, f entry) error {
	name := filepath.Join(dir, filepath.FromSlash(f.Name))
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}

	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, f.Mode&0o700)
	if err != nil {
		return err
	}

	_, err = file.Write(f.data)
	if err == nil {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}

	for at := filepath.Dir(name); ; at = filepath.Dir(at) {
		d, err := os.Open(at)
		if err != nil {
			return err
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return err
		}
		if at == filepath.Clean(dir) {
			return nil
		}
	}
}
