package restoremachine

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"testing"

	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// The fixture has every member. Each must survive a round trip, and be in the specification.
func TestRecordFormat(t *testing.T) {
	const path = "testdata/record.json"
	stored, _ := os.ReadFile(path)
	var r record
	if err := recordfile.File(path).Decode(stored, &r); err != nil {
		t.Fatal(err)
	}
	if again, err := json.Marshal(r); err != nil || !bytes.Equal(again, bytes.TrimSpace(stored)) {
		t.Errorf("the record becomes %s: %v", again, err)
	}

	page, _ := os.ReadFile("../../../docs/dev/formats/restore.md")
	for _, member := range regexp.MustCompile(`"(\w+)":`).FindAllStringSubmatch(string(stored), -1) {
		if !bytes.Contains(page, []byte("`"+member[1]+"`")) {
			t.Errorf("the specification lacks the member %s", member[1])
		}
	}
}
