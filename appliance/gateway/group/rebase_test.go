package group

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// Each case lists the directories that a crash can leave, with the name of the one file in each.
func TestRebaseResumesAfterACrash(t *testing.T) {
	fixture, err := os.ReadFile("testdata/rebasing.json")
	var record Record
	decoder := json.NewDecoder(bytes.NewReader(fixture))
	decoder.DisallowUnknownFields()

	if err := errors.Join(err, decoder.Decode(&record)); err != nil {
		t.Fatal(err)
	}

	record.Expiries = []Expiry{{End: 120}, {End: 121}}

	for _, files := range [][]string{{"web/old", "web@rebased/new"}, {"web@former/old", "web@rebased/new"}, {"web@former/old", "web/new"}, {"web/new"}} {
		proc := &daemon.Process{Config: config.Config{Data: t.TempDir()}}
		home := &Home{
			Name:   "web",
			Proc:   proc,
			Shared: &Shared{Proc: proc},
			Record: newRecord(record, func(Record) error { return nil }),
		}

		for _, name := range files {
			path := home.Shared.GroupDir(name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}

		carried := false
		err := home.FinishRebase(func(*Home, Rebase) error { carried = true; return nil })
		left, _ := filepath.Glob(home.Shared.GroupDir("*/*"))
		if err != nil || len(left) != 1 || left[0] != home.Shared.GroupDir("web/new") || carried != (files[0] == "web/old") {
			t.Errorf("%v became %v; records carried over: %v; error: %v", files, left, carried, err)
		}
		if f := home.Record.Get(); f.Rebase != nil || len(f.Expiries) != 1 {
			t.Errorf("%v: the record is %+v", files, f)
		}
	}
}
