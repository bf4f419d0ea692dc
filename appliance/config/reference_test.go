package config

import (
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/strict"
)

const referencePage = "../../docs/reference/configuration.md"

// TestReference holds the page about the configuration file to the keys that there are.
func TestReference(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}

	documented := make(map[string]bool)
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*) \\|").FindAllSubmatch(page, -1) {
		for key := range strings.SplitSeq(strings.ReplaceAll(string(row[1]), "`", ""), ", ") {
			documented[key] = true
		}
	}

	known := make(map[string]bool)
	strict.Keys(reflect.TypeFor[Config](), func(key string, field reflect.StructField) {
		known[key] = true
		part := field.Type
		if part.Kind() == reflect.Pointer {
			part = part.Elem()
		}
		if part.Kind() == reflect.Struct {
			strict.Keys(part, func(inner string, _ reflect.StructField) { known[key+"."+inner] = true })
		}
	})

	if !maps.Equal(documented, known) {
		t.Errorf("the page has\n%v\nthere are\n%v", slices.Sorted(maps.Keys(documented)), slices.Sorted(maps.Keys(known)))
	}
}

// TestReferenceExamples reads the files that the page shows.
func TestReferenceExamples(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}

	examples := regexp.MustCompile(`(?m)^    data: .*\n(    .*\n)+`).FindAll(page, -1)
	checks := []func(*Config) error{(*Config).CheckUp, (*Config).CheckGateway, (*Config).CheckProvider}
	if len(examples) != len(checks) {
		t.Fatalf("%d examples, want %d", len(examples), len(checks))
	}

	for i, check := range checks {
		c := Default()
		if err := c.parse(examples[i]); err != nil {
			t.Errorf("%s%v", examples[i], err)
		} else if err := check(&c); err != nil {
			t.Errorf("%s%v", examples[i], err)
		}
	}
}
