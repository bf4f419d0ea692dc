package config

import (
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/admin/strict"
)

var writeKeys = flag.String("write-keys", "", "record the configuration keys as those of release `VERSION`")

// A daemon refuses a file with an unknown key, so every key of the newest release must remain, with
// the same kind of value.
func TestReleasedKeys(t *testing.T) {
	now := keyLines("", reflect.TypeFor[Config]())
	if slices.Sort(now); *writeKeys != "" {
		if err := os.WriteFile("testdata/keys-"+*writeKeys+".list", []byte(strings.Join(now, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	lists, err := filepath.Glob("testdata/keys-*.list")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no list of released keys: %v", err)
	}

	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if !slices.Contains(now, line) {
				t.Errorf("%s: gone or changed: %s", list, line)
			}
		}
	}
}

// keyLines returns a line for each value in a setting of type t, and one for the name of each alert
// rule.
func keyLines(path string, t reflect.Type) (lines []string) {
	switch t.Kind() {
	case reflect.Pointer:
		return keyLines(path, t.Elem())
	case reflect.Slice:
		return keyLines(path+"[]", t.Elem())
	case reflect.Map:
		if t.Key() == reflect.TypeFor[RuleName]() {
			for _, rule := range rules.All {
				lines = append(lines, path+"."+rule.Name+"\n")
			}
		}
		return append(lines, keyLines(path+".*", t.Elem())...)
	case reflect.Struct:
		strict.Keys(t, func(key string, field reflect.StructField) {
			lines = append(lines, keyLines(strings.TrimPrefix(path+"."+key, "."), field.Type)...)
		})
		return lines
	}

	return []string{path + ": " + t.Kind().String() + "\n"}
}
