package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"
)

// Media types (OCI image specification 1.1, media-types.md).
const (
	typeManifest = "application/vnd.oci.image.manifest.v1+json"
	typeConfig   = "application/vnd.oci.image.config.v1+json"
	typeLayer    = "application/vnd.oci.image.layer.v1.tar+gzip"
)

// user is the unprivileged user and group ID that runs the binary in a container.
const user = 65532

type descriptor struct {
	Type        string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Platform    *platform         `json:"platform,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type platform struct {
	Architecture string `json:"architecture"`
	OS           string `json:"os"`
}

// layout writes an OCI image layout (image-layout.md) to a tar archive.
type layout struct {
	tar  *tar.Writer
	time time.Time
}

// oci writes an image that contains only the binary and its licence notices, as a tar archive of
// its layout.
func (in *inputs) oci() (err error) {
	layer, diff, err := in.layer()
	if err != nil {
		return err
	}

	f, err := os.Create(in.out)
	if err != nil {
		return err
	}
	defer func() {
		if cerr := f.Close(); err == nil {
			err = cerr
		}
	}()

	l := &layout{tar: tar.NewWriter(f), time: in.time}
	if err := l.write(in, layer, diff); err != nil {
		return fmt.Errorf("%s: %w", in.out, err)
	}
	return l.tar.Close()
}

func (l *layout) write(in *inputs, layer []byte, diff string) error {
	at := platform{"amd64", "linux"}
	if err := l.file("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)); err != nil {
		return err
	}

	below, err := l.blob(typeLayer, layer)
	if err != nil {
		return err
	}

	config, err := l.json(typeConfig, map[string]any{
		"created":      in.time.Format(time.RFC3339),
		"architecture": at.Architecture,
		"os":           at.OS,
		"config": map[string]any{
			"User":       fmt.Sprintf("%d:%d", user, user),
			"Entrypoint": []string{"/usr/bin/weir"},
			"Cmd":        []string{"--help"},
			"WorkingDir": "/var/lib/weir",
			"Volumes":    map[string]any{"/var/lib/weir": struct{}{}},
			"Env":        []string{"PATH=/usr/bin"},
			"Labels":     map[string]string{"org.opencontainers.image.title": "weir", "org.opencontainers.image.version": in.version},
		},
		"rootfs":  map[string]any{"type": "layers", "diff_ids": []string{diff}},
		"history": []map[string]any{{"created": in.time.Format(time.RFC3339), "created_by": "weir " + in.version}},
	})
	if err != nil {
		return err
	}

	manifest, err := l.json(typeManifest, map[string]any{
		"schemaVersion": 2,
		"mediaType":     typeManifest,
		"config":        config,
		"layers":        []descriptor{below},
	})
	if err != nil {
		return err
	}

	manifest.Platform, manifest.Annotations = &at, map[string]string{"org.opencontainers.image.ref.name": in.version}
	index, err := json.Marshal(map[string]any{
		"schemaVersion": 2,
		"mediaType":     "application/vnd.oci.image.index.v1+json",
		"manifests":     []descriptor{manifest},
	})
	if err != nil {
		return err
	}
	return l.file("index.json", index)
}

func (l *layout) json(kind string, v any) (descriptor, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return descriptor{}, err
	}
	return l.blob(kind, b)
}

func (l *layout) blob(kind string, b []byte) (descriptor, error) {
	sum := fmt.Sprintf("%x", sha256.Sum256(b))
	return descriptor{Type: kind, Digest: "sha256:" + sum, Size: len(b)}, l.file("blobs/sha256/"+sum, b)
}

func (l *layout) file(name string, b []byte) error {
	if err := l.tar.WriteHeader(&tar.Header{
		Name:    name,
		Mode:    0o644,
		Size:    int64(len(b)),
		ModTime: l.time,
		Format:  tar.FormatUSTAR,
	}); err != nil {
		return err
	}
	_, err := l.tar.Write(b)
	return err
}

// layer returns the image's only layer, compressed, and the digest of its uncompressed form.
func (in *inputs) layer() (compressed []byte, diff string, err error) {
	binary, err := os.ReadFile(in.binary)
	if err != nil {
		return nil, "", err
	}

	notices, err := os.ReadFile(in.notices)
	if err != nil {
		return nil, "", fmt.Errorf("-notices: %w", err)
	}

	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	sum := sha256.New()
	w := tar.NewWriter(io.MultiWriter(z, sum))
	passwd := fmt.Appendf(nil, "weir:x:%d:%d::/var/lib/weir:/usr/bin/weir\n", user, user)
	for _, h := range []struct {
		name  string
		mode  int64
		owner int
		data  []byte
	}{
		{"etc/", 0o755, 0, nil}, {"etc/passwd", 0o644, 0, passwd}, {"tmp/", 0o1777, 0, nil}, {"usr/", 0o755, 0, nil}, {"usr/bin/", 0o755, 0, nil},
		{"usr/bin/weir", 0o755, 0, binary}, {"usr/share/", 0o755, 0, nil}, {"usr/share/doc/", 0o755, 0, nil},
		{"usr/share/doc/weir/", 0o755, 0, nil}, {"usr/share/doc/weir/NOTICES.txt", 0o644, 0, notices},
		{"var/", 0o755, 0, nil}, {"var/lib/", 0o755, 0, nil}, {"var/lib/weir/", 0o750, user, nil},
	} {
		head := tar.Header{
			Name:     h.name,
			Mode:     h.mode,
			Uid:      h.owner,
			Gid:      h.owner,
			Size:     int64(len(h.data)),
			ModTime:  in.time,
			Typeflag: tar.TypeReg,
			Format:   tar.FormatUSTAR,
		}

		if h.data == nil {
			head.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(&head); err != nil {
			return nil, "", err
		}
		if _, err := w.Write(h.data); err != nil {
			return nil, "", err
		}
	}

	if err := w.Close(); err != nil {
		return nil, "", err
	}
	if err := z.Close(); err != nil {
		return nil, "", err
	}
	return out.Bytes(), fmt.Sprintf("sha256:%x", sum.Sum(nil)), nil
}
