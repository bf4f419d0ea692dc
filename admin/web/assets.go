package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/classes"
)

//go:embed templates assets
var files embed.FS

// asset is one file of the assets directory.
type asset struct {
	kind        string
	plain       []byte
	zip         func() []byte // compresses on first use, so that it does not delay the start
	fingerprint string        // hash of the content, which makes its URL safe to cache
}

// assets serves the embedded files.
type assets struct{ byName map[string]asset }

// allAssets reads the files once for all sites of the process.
var allAssets = sync.OnceValues(readAssets)

func readAssets() (*assets, error) {
	a := &assets{byName: map[string]asset{}}
	a.add("classes.css", []byte(classes.Stylesheet))

	return a, fs.WalkDir(files, "assets", func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := files.ReadFile(p)
		if err != nil {
			return err
		}
		a.add(strings.TrimPrefix(p, "assets/"), b)
		return nil
	})
}

func (a *assets) add(name string, b []byte) {
	zip := sync.OnceValue(func() []byte {
		var z bytes.Buffer
		w, _ := gzip.NewWriterLevel(&z, gzip.BestCompression) // the level is valid
		_, _ = w.Write(b)                                     // writing to a buffer cannot fail
		_ = w.Close()
		return z.Bytes()
	})
	sum := sha256.Sum256(b)
	a.byName[name] = asset{mime.TypeByExtension(path.Ext(name)), b, zip, hex.EncodeToString(sum[:6])}
}

// url returns the path of a file with its fingerprint, for templates.
func (a *assets) url(name string) (string, error) {
	f, ok := a.byName[name]
	if !ok {
		return "", fmt.Errorf("no asset %q", name)
	}
	return "/assets/" + name + "?v=" + f.fingerprint, nil
}

// ServeHTTP implements http.Handler.
func (a *assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, ok := a.byName[r.PathValue("file")]
	if !ok {
		http.NotFound(w, r)
		return
	}

	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("ETag", `"`+f.fingerprint+`"`)
	h.Set("Cache-Control", "no-cache")

	if r.URL.Query().Get("v") == f.fingerprint {
		h.Set("Cache-Control", "max-age=31536000, immutable")
	}

	h.Add("Vary", "Accept-Encoding")
	body := f.plain
	if takesGzip(r) {
		h.Set("Content-Encoding", "gzip")
		h.Set("ETag", `"`+f.fingerprint+`-gzip"`)
		body = f.zip()
	}

	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}
