package admin

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/weirstor/weir/admin/audit"
)

func (f *fake) Backup(w io.Writer) error {
	_, err := io.WriteString(w, "keys")
	return err
}

// The audit log records who took a backup, but not the keys in it.
func TestBackup(t *testing.T) {
	s, h := start(t, newFake(), true)
	var b bytes.Buffer
	if err := connect(t, h, testToken).Backup(t.Context(), &b); err != nil || b.String() != "keys" {
		t.Fatalf("%q, %v", b.String(), err)
	}
	entries, _, _, err := s.audit.Query(audit.Filter{Action: "takeBackup"}, 10)
	if err != nil || len(entries) != 1 || entries[0].Status != http.StatusOK {
		t.Errorf("the audit log holds %+v, %v", entries, err)
	}
}
