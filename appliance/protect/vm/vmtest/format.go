package vmtest

import (
	"bytes"
	"os"
	"regexp"
	"testing"
)

// CheckSpecified checks that the page at spec names every field of a JSON fixture.
func CheckSpecified(t testing.TB, fixture, spec string) {
	t.Helper()
	stored, err := os.ReadFile(fixture)
	if err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile(spec)
	if err != nil {
		t.Fatal(err)
	}

	for _, field := range regexp.MustCompile(`"(\w+)":`).FindAllSubmatch(stored, -1) {
		if !bytes.Contains(page, []byte("`"+string(field[1])+"`")) {
			t.Errorf("%s lacks the field %s of %s", spec, field[1], fixture)
		}
	}
}
