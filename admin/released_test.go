package admin

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
)

// Programs that were written against a release go on working: its routes, parameters, fields and their values are all there.
func TestReleasedAPI(t *testing.T) {
	now := statementsOf(t, "openapi.json")
	for s := range statementsOf(t, "testdata/openapi-0.1.0.json.gz") {
		if !now[s] {
			t.Errorf("gone: %s", s)
		}
	}
}

// statementsOf returns each value of an OpenAPI document with the path to it, but for what is written for people.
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
		}
	}
	walk("", document)
	return all
}
