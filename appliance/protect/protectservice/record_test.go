package protectservice

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
)

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The fixture has every field. It must survive a rewrite, and the specification must name its
// top-level fields.
func TestRecordVersion1(t *testing.T) {
	stored, dir := mustRead(t, filepath.Join("testdata/v1", recordName)), t.TempDir()
	r, err := readRecord("testdata/v1")
	if err == nil {
		err = recordFile(dir).Write(durable.Files{}, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	if written, err := recordFile(dir).Read(); err != nil || !bytes.Equal(written, stored) {
		t.Errorf("error %v; the record is written as:\n%s", err, written)
	}

	spec := mustRead(t, "../../../docs/dev/formats/rounds.md")
	for _, field := range regexp.MustCompile(`(?m)^  "(\w+)":`).FindAllSubmatch(stored, -1) {
		if !bytes.Contains(spec, []byte("`"+string(field[1])+"`")) {
			t.Errorf("the specification lacks the field %s", field[1])
		}
	}
}

func TestCheckRecordFixture(t *testing.T) {
	stored, file := mustRead(t, filepath.Join("testdata/v1", checksName)), checksFile(t.TempDir())
	var c checkRecord
	if err := errors.Join(file.Decode(stored, &c), file.Write(durable.Files{}, &c)); err != nil {
		t.Fatal(err)
	}
	if written, err := file.Read(); err != nil || !bytes.Equal(written, stored) {
		t.Errorf("error %v; the record is written as:\n%s", err, written)
	}
}

// A group whose record cannot be read must not count as an ordinary one, which would commit half a
// round.
func TestUnreadableRecord(t *testing.T) {
	dir := t.TempDir()
	if r, err := readRecord(dir); r != nil || err != nil {
		t.Errorf("without a file: %+v, %v", r, err)
	}

	for _, content := range []string{"", "{}", `{"version": 2}`, `{"version": 1, "later": 1}`, `{"version": 1, "rounds": {`} {
		if err := os.WriteFile(filepath.Join(dir, recordName), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := readRecord(dir); err == nil {
			t.Errorf("%q is read as %+v", content, r)
		}
	}
}
