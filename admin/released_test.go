package admin

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// removedFromAPI lists the deliberate breaks since the newest release, by their paths in its
// document. Each has a step in the changelog.
var removedFromAPI []string

// Programs written against the newest release keep working: its routes, parameters, fields and
// their values all still exist.
func TestReleasedAPI(t *testing.T) {
	now := statementsOf(t, "openapi.json")
	documents, err := filepath.Glob("testdata/openapi-*.json.gz")
	if err != nil || len(documents) == 0 {
		t.Fatalf("no released OpenAPI document: %v", err)
	}

	for _, document := range documents {
		for s := range statementsOf(t, document) {
			removed := slices.ContainsFunc(removedFromAPI, func(path string) bool { return strings.HasPrefix(s, path) })
			if !now[s] && !removed {
				t.Errorf("%s: gone: %s", document, s)
			}
		}
	}
}

// shortFetches is a backend whose nodes send at most ten recovery points at a time, as they do for
// groups with many volumes.
type shortFetches struct{ *fake }

func (f shortFetches) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) ([]api.Snapshot, bool, error) {
	return f.fake.SnapshotsBefore(ctx, group, before, min(limit, 10))
}

// A page of recovery points is as long as its limit, as in 0.1.0, until it reaches the bound on its
// size.
func TestReleasedPageLength(t *testing.T) {
	f := shortFetches{newFake()}
	f.snaps = nil
	for n := range uint64(200) {
		f.snaps = append(f.snaps, api.Snapshot{Number: 200 - n})
	}

	for _, c := range []struct {
		before      uint64
		limit, want int
		more        bool
	}{{0, 25, 25, true}, {36, 50, 35, false}, {1, 50, 0, false}, {0, 1000, 10 * pageFetchesMax, true}} {
		page, more, err := fullPage(t.Context(), f, "main", c.before, c.limit)
		if err != nil || len(page) != c.want || more != c.more {
			t.Errorf("%+v: %d points, more %v, %v", c, len(page), more, err)
		}
		for i := 1; i < len(page); i++ {
			if page[i].Number != page[i-1].Number-1 {
				t.Errorf("%+v: point %d follows %d", c, page[i].Number, page[i-1].Number)
			}
		}
	}
}

// statementsOf returns each value of an OpenAPI document with its path, except descriptive text.
func statementsOf(t *testing.T, file string) map[string]bool {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	r := io.Reader(f)
	if strings.HasSuffix(file, ".gz") {
		if r, err = gzip.NewReader(f); err != nil {
			t.Fatal(err)
		}
	}

	var document any
	if err := json.NewDecoder(r).Decode(&document); err != nil {
		t.Fatal(err)
	}

	all := map[string]bool{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, inner := range v {
				walk(path+" "+key, inner)
			}
		case []any:
			for _, inner := range v {
				walk(path, inner)
			}
		default:
			if !strings.HasSuffix(path, " description") && !strings.HasSuffix(path, " summary") {
				all[fmt.Sprint(path, " = ", v)] = true
			}
			// The variant of a schema for requests accepts everything that the schema does.
			if strings.HasSuffix(path, " $ref") {
				all[strings.TrimSuffix(fmt.Sprint(path, " = ", v), inputSuffix)] = true
			}
		}
	}

	walk("", document)
	return all
}
