package mirror_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/wal"
)

// The owner of a file can fetch the secondary's content before a resync overwrites it or cuts it off.
func TestResyncAnnouncesWhatItOverwrites(t *testing.T) {
	r, good := newRig(t, 1, patient), noise(64*kib)
	create(t, r.b, root+"/f", good)
	damaged := bytes.Clone(good[:40*kib])
	damaged[5000] ^= 1
	f := create(t, r.fs, root+"/f", damaged).(wal.MirroredFile)
	if f.ReadPartner(make([]byte, 1), 0) {
		t.Error("a single gateway has read from a partner")
	}
	r.attach(r.b)
	must(t, r.link.Resync(t.Context(), mirror.ResyncOptions{BeforeOverwrite: func(_ string, off, n int64) error {
		p := make([]byte, n)
		if !f.ReadPartner(p, off) {
			t.Errorf("%d bytes at %d cannot be read", n, off)
		}
		return f.Repair(p, off)
	}}))
	r.handOver()
	must(t, sameBytes(tree(t, r.b, root)["f"], good))
}

func TestKeepSetsAsideOnlyWhatThePrimaryLacks(t *testing.T) {
	r, good := newRig(t, 1, patient), noise(16*kib)
	for dir, copies := range map[string][2][]byte{"equal": {good, good}, "partial": {good, good[:8*kib]}, "short": {good[:8*kib], good}, "gone": {nil, good}} {
		if copies[0] != nil {
			create(t, r.a, filepath.Join(root, dir, "f"), copies[0])
		}
		create(t, r.b, filepath.Join(root, dir, "f"), copies[1])
	}
	r.attach(r.b)
	var kept []string
	for dir, want := range map[string]bool{"equal": false, "partial": false, "short": true, "gone": true, "nowhere": false} {
		name, err := r.link.Keep(dir)
		if err != nil || (name != "") != want {
			t.Fatalf("%s is kept as %q, %v", dir, name, err)
		} else if want {
			kept = append(kept, name)
		}
	}
	must(t, r.link.Resync(t.Context(), mirror.ResyncOptions{}))
	for _, name := range kept {
		must(t, sameBytes(tree(t, r.b, root)[name+"/f"], good))
	}
	if report, err := r.link.Verify(t.Context(), mirror.ScanOptions{}); err != nil || report.DifferenceCount > 0 {
		t.Errorf("%v, %v", report.Differences, err)
	}
	must(t, r.b.Remove(root+"/equal/f"))
	if missing, err := r.link.Missing("equal"); missing != "equal/f" {
		t.Errorf("missing: %q, %v", missing, err)
	}
}
