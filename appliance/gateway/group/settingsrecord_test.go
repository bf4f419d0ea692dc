package group

import (
	"bytes"
	"cmp"
	"compress/flate"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// All settings but the bandwidth limit arrive, and only a gateway that had received them can remove them.
func TestSettingsApply(t *testing.T) {
	f := Record{
		Schedules: []Schedule{{Name: "hourly"}},
		Expiries:  []Expiry{{Name: "one"}},
		Standby:   disks.Policy{Mode: api.StandbyNone},
		Values: settings.Values{
			Limit:     &settings.Limit{Schedule: "unlimited"},
			Objective: new(time.Minute),
			Weight:    3,
			Sync:      &settings.SyncMode{On: true},
			Throttle:  true,
		},
		Retained: []RetainedVolume{{Name: "old"}},
		Arrival:  settings.Arrival{Inherited: true},
	}

	b, err := groupSettings{Portable: f.Portable(), Sync: f.Sync, Throttle: f.Throttle, Retained: f.Retained}.Encode()
	if err != nil {
		t.Fatal(err)
	}

	s, err := decodeSettings(b)
	f.Limit = &settings.Limit{Schedule: "5Mbit"} // of the receiving gateway
	got := Record{Values: settings.Values{Limit: f.Limit}}
	s.applyTo(&got)
	groupSettings{}.applyTo(&got)

	if err != nil || !reflect.DeepEqual(got, f) {
		t.Errorf("got %+v, %v, want %+v", got, err, f)
	}

	groupSettings{Inherited: true}.applyTo(&got)
	if got.Schedules != nil || got.Expiries != nil || got.Limit != f.Limit || got.Throttle {
		t.Errorf("removed settings have returned: %+v", got)
	}
}

// Settings that are accepted never keep a group from opening.
func FuzzSettings(f *testing.F) {
	f.Add(`{"limit":{"schedule":"nonsense"},"weight":-1,"sync":{"on":true}}`)

	f.Fuzz(func(t *testing.T, text string) {
		var b bytes.Buffer
		w, _ := flate.NewWriter(&b, flate.NoCompression)
		_, _ = io.WriteString(w, text)
		_ = w.Close()

		s, err := decodeSettings(b.Bytes())
		if err != nil {
			return
		}

		r := Record{Values: settings.Values{Weight: 1, Limit: new(settings.Limit)}}
		s.applyTo(&r)
		_, err = cmp.Or(r.Limit, new(settings.Limit)).Parse()
		if err := errors.Join(err, settings.CheckWeight(r.Weight)); err != nil {
			t.Error(err)
		}
	})
}

// testdata/settings has files that a node and a gateway of release 0.6.0 have written.
func TestStoredSettingsOpen(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	dir := t.TempDir()
	must(os.CopyFS(dir, os.DirFS("testdata/settings")))
	table, err := access.OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
	must(err)
	files, err := os.ReadDir(filepath.Join(dir, "groups"))
	must(err)
	id, err := ident.ParseUUID(files[0].Name())
	must(err)
	stored, err := table.LoadGroup(id, nil)
	must(err)
	v, err := access.FromWire(stored.Volumes[0])
	must(err)
	s, err := decodeSettings(stored.Settings)
	must(err)

	if v.Rules.Users[0].Secret != "example-secret" || !s.Sync.On || s.Schedules[0].Name != "nightly" {
		t.Errorf("got %+v and %+v", v, s)
	}

	must(table.KeepAttachments(recordfile.File(filepath.Join(dir, "attachments.json")), func(text string) { t.Error(text) }))
	if hosts := table.Disconnected(v.ID); len(hosts) != 1 || hosts[0].Name != "iqn.2000-01.test:a" {
		t.Errorf("disconnected hosts: %v", hosts)
	}
}
