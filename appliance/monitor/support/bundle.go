package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"runtime/pprof"
	"time"
)

// File is one file of an archive.
type File struct {
	Name    string
	Content []byte
}

// JSON returns a File that contains v as indented JSON.
func JSON(name string, v any) (File, error) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return File{}, fmt.Errorf("%s: %w", name, err)
	}
	return File{name, append(b, '\n')}, nil
}

// Goroutines returns a File with the stack traces of all goroutines in this process.
func Goroutines() (File, error) {
	var b bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&b, 1); err != nil {
		return File{}, fmt.Errorf("goroutines: %w", err)
	}
	return File{"goroutines.txt", b.Bytes()}, nil
}

// Write writes files as a gzip-compressed tar archive, under the directory named folder.
func Write(w io.Writer, folder string, at time.Time, files []File) error {
	z := gzip.NewWriter(w)
	t := tar.NewWriter(z)
	for _, f := range files {
		h := &tar.Header{Name: folder + "/" + f.Name, Mode: 0o600, Size: int64(len(f.Content)), ModTime: at}
		if err := t.WriteHeader(h); err != nil {
			return fmt.Errorf("support bundle: %w", err)
		}
		if _, err := t.Write(f.Content); err != nil {
			return fmt.Errorf("support bundle: %w", err)
		}
	}

	if err := t.Close(); err != nil {
		return fmt.Errorf("support bundle: %w", err)
	}
	return z.Close()
}
