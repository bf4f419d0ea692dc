package admin

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func TestPointFiles(t *testing.T) {
	_, h := start(t, newFake(), true)
	c, ctx := connect(t, h, testToken), t.Context()
	list, err := c.PointFiles(ctx, "main", "before", "v", "/home", 7)
	if err != nil || list.Path != "/home" || list.Point != "before" || list.Omitted != 7 || len(list.Items) != 1 {
		t.Errorf("listed %+v, %v", list, err)
	}
	if _, err := c.PointFiles(ctx, "main", "before", "v", "/gone", 0); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a directory that is not there: %v", err)
	}
	if _, err := c.PointFiles(ctx, "main", "before", "v", "/", calls.ListPointFiles.Limit()+1); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("too many: %v", err)
	}

	r, size, err := c.PointFile(ctx, "main", "before", "v", "/home/a b&c")
	if err != nil || size != int64(len("/home/a b&c")) {
		t.Fatal(size, err)
	}

	b, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil || string(b) != "/home/a b&c" {
		t.Errorf("read %q, %v", b, err)
	}
	if _, _, err := c.PointFile(ctx, "main", "before", "v", "/sealed"); !errors.Is(err, api.ErrUnsupported) {
		t.Errorf("an encrypted file: %v", err)
	}
}

// A file is sent as an attachment under its own name, and can be read in ranges.
func TestPointFileAnswer(t *testing.T) {
	_, h := start(t, newFake(), true)
	for query, want := range map[string]string{
		"":             "/home/<b>.html",
		"&off=6":       "<b>.html",
		"&off=6&len=3": "<b>",
		"&off=99":      "",
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, h.URL+"/api/v1/groups/main/snapshots/7/file?path=%2Fhome%2F%3Cb%3E.html"+query, nil)
		if err != nil {
			t.Fatal(err)
		}

		r.Header.Set("Authorization", "Bearer "+testToken)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		b, _ := io.ReadAll(resp.Body)
		resp.Body.Close()

		if want == "" {
			if resp.StatusCode != http.StatusBadRequest {
				t.Errorf("%q: %d, want a refusal", query, resp.StatusCode)
			}
			continue
		}

		if string(b) != want || resp.Header.Get("Content-Type") != "application/octet-stream" ||
			!strings.HasPrefix(resp.Header.Get("Content-Disposition"), "attachment; filename=") {
			t.Errorf("%q: %q, %v", query, b, resp.Header)
		}
	}
}

// A client can tell a refused archive and an interrupted one from a complete one.
func TestPointArchive(t *testing.T) {
	_, h := start(t, newFake(), true)
	c := connect(t, h, testToken)
	for _, path := range []string{"/home", "/gone", "/failing"} {
		var b []byte
		r, _, err := client.Open(t.Context(), c, calls.ReadPointArchive, calls.ReadPointArchiveIn{
			Group: "main",
			Point: "before",
			Path:  path,
		})
		if err == nil {
			b, err = io.ReadAll(r)
			r.Close()
		}

		if (err == nil && string(b) == path) != (path == "/home") || errors.Is(err, api.ErrNotFound) != (path == "/gone") {
			t.Errorf("%s: got %q and %v", path, b, err)
		}
	}
}
