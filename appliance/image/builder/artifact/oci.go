package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// user is the unprivileged user and group ID that runs the binary in a container.
const user = 65532

// oci writes an image that contains only the binary and its licence notices, as a tar archive of
// its layout (OCI image specification 1.1, image-layout.md).
func (in *inputs) oci() error {
	image, err := in.image()
	if err != nil {
		return err
	}

	// The library writes a layout only as a directory.
	dir, err := os.MkdirTemp("", "weir-oci")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: image,
		Descriptor: v1.Descriptor{
			Platform:    &v1.Platform{Architecture: "amd64", OS: "linux"},
			Annotations: map[string]string{"org.opencontainers.image.ref.name": in.version},
		},
	})); err != nil {
		return err
	}

	var files []tarEntry
	if err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(dir + "/" + name)
		files = append(files, tarEntry{name, 0o644, 0, data})
		return err
	}); err != nil {
		return err
	}

	archive, err := in.tar(files)
	if err != nil {
		return err
	}
	return os.WriteFile(in.out, archive, 0o644)
}

func (in *inputs) image() (v1.Image, error) {
	layer, err := in.layer()
	if err != nil {
		return nil, err
	}

	created := v1.Time{Time: in.time}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{
		Created:      created,
		Architecture: "amd64",
		OS:           "linux",
		RootFS:       v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%d", user, user),
			Entrypoint: []string{"/usr/bin/weir"},
			Cmd:        []string{"--help"},
			WorkingDir: "/var/lib/weir",
			Volumes:    map[string]struct{}{"/var/lib/weir": {}},
			Env:        []string{"PATH=/usr/bin"},
			Labels: map[string]string{
				"org.opencontainers.image.title":   "weir",
				"org.opencontainers.image.version": in.version,
			},
		},
	})
	if err != nil {
		return nil, err
	}

	history := v1.History{Created: created, CreatedBy: "weir " + in.version}
	return mutate.Append(base, mutate.Addendum{Layer: layer, History: history})
}

// layer returns the image's only layer.
func (in *inputs) layer() (v1.Layer, error) {
	binary, err := os.ReadFile(in.binary)
	if err != nil {
		return nil, err
	}

	notices, err := os.ReadFile(in.notices)
	if err != nil {
		return nil, fmt.Errorf("-notices: %w", err)
	}

	passwd := fmt.Appendf(nil, "weir:x:%d:%d::/var/lib/weir:/usr/bin/weir\n", user, user)
	archive, err := in.tar([]tarEntry{
		{"etc/", 0o755, 0, nil}, {"etc/passwd", 0o644, 0, passwd}, {"tmp/", 0o1777, 0, nil},
		{"usr/", 0o755, 0, nil}, {"usr/bin/", 0o755, 0, nil}, {"usr/bin/weir", 0o755, 0, binary},
		{"usr/share/", 0o755, 0, nil}, {"usr/share/doc/", 0o755, 0, nil}, {"usr/share/doc/weir/", 0o755, 0, nil},
		{"usr/share/doc/weir/NOTICES.txt", 0o644, 0, notices},
		{"var/", 0o755, 0, nil}, {"var/lib/", 0o755, 0, nil}, {"var/lib/weir/", 0o750, user, nil},
	})
	if err != nil {
		return nil, err
	}

	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	return tarball.LayerFromOpener(open,
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.DefaultCompression))
}

// tarEntry is a file, or a directory if its name ends with a slash.
type tarEntry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// tar returns an archive whose bytes depend only on the entries and on in.time.
func (in *inputs) tar(entries []tarEntry) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		if err := w.WriteHeader(&tar.Header{
			Name:    e.name,
			Mode:    e.mode,
			Uid:     e.owner,
			Gid:     e.owner,
			Size:    int64(len(e.data)),
			ModTime: in.time,
			Format:  tar.FormatUSTAR,
		}); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, err
		}
	}

	err := w.Close()
	return out.Bytes(), err
}
