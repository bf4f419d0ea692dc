package monitor

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// The receivers are read and written as in testdata/receivers.json, which has the format of
// docs/dev/formats/admin.md.
func TestReceiversFormat(t *testing.T) {
	a := &Alerter{proc: &daemon.Process{}}
	a.proc.Config.Data = t.TempDir()
	fixture, err := os.ReadFile("testdata/receivers.json")
	if err := errors.Join(err, os.Mkdir(filepath.Dir(a.receiversPath()), 0o700), os.WriteFile(a.receiversPath(), fixture, 0o600)); err != nil {
		t.Fatal(err)
	}

	want := []storedReceiver{
		{"k3x7q2ma", api.ReceiverCreate{WebhookURL: "https://alerts.example.com/weir", Token: "example-token"}},
		{"z5d4n6rw", api.ReceiverCreate{
			MailServer: "mail.example.com:465",
			TLS:        "tls",
			User:       "weir",
			Password:   "example-password",
			From:       "weir@example.com",
			To:         []string{"ops@example.com", "oncall@example.com"},
		}},
	}

	if got, err := a.readReceivers(); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %+v, %v; want %+v", got, err, want)
	}

	if err := errors.Join(os.Remove(a.receiversPath()), a.writeReceivers(want)); err != nil {
		t.Fatal(err)
	}
	if written, err := os.ReadFile(a.receiversPath()); err != nil || !bytes.Equal(written, fixture) {
		t.Errorf("wrote %s: %v", written, err)
	}

	if err := os.WriteFile(a.receiversPath(), bytes.Replace(fixture, []byte(`"version": 1`), []byte(`"version": 2`), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := a.readReceivers(); err == nil {
		t.Errorf("a later version was read as %+v", got)
	}
}
