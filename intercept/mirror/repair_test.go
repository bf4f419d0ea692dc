package mirror_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/wal"
)

// The owner of a file can fetch the secondary's content before a resync overwrites it or cuts it
// off.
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
	must(t, r.link.Resync(t.Context(), mirror.ResyncOptions{ScanOptions: mirror.ScanOptions{Check: func(_ string, off, n int64) error {
		p := make([]byte, n)
		if !f.ReadPartner(p, off) {
			t.Errorf("%d bytes at %d cannot be read", n, off)
		}
		return f.Repair(p, off)
	}}}))

	r.handOver()
	must(t, sameBytes(tree(t, r.b, root)["f"], good))
}

func TestKeepSetsAsideOnlyWhatThePrimaryLacks(t *testing.T) {
	r, good := newRig(t, 1, patient), noise(16*kib)
	for dir, copies := range map[string][2][]byte{
		"equal":   {good, good},
		"partial": {good, good[:8*kib]},
		"short":   {good[:8*kib], good},
		"gone":    {nil, good},
	} {
		if copies[0] != nil {
			create(t, r.a, filepath.Join(root, dir, "f"), copies[0])
		}
		create(t, r.b, filepath.Join(root, dir, "f"), copies[1])
	}

	r.attach(r.b)

	var kept []string
	for dir, want := range map[string]bool{
		"equal":   false,
		"partial": false,
		"short":   true,
		"gone":    true,
		"nowhere": false,
	} {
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

// Each directory has one guard. The primary's files are damaged or lost, or are changed by the
// gateway itself.
func TestRescue(t *testing.T) {
	guards := map[string]mirror.Guard{
		"large":  mirror.KeepIfMissing,
		"record": mirror.SaveIfMissing,
		"plain":  mirror.SaveIfDifferent,
		"own":    mirror.RestoreIfChanged,
	}

	opt, good := patient, []byte("good")
	opt.Guard = func(rel string) mirror.Guard { return guards[filepath.Dir(rel)] }

	r := newRig(t, 1, opt)
	files := durable.On(r.fs)
	changes := map[string]func(string) error{
		"flipped":  func(name string) error { return r.a.Corrupt(name, 0, 1) },
		"lost":     r.a.Remove,
		"removed":  r.fs.Remove,
		"replaced": func(name string) error { return files.Replace(name, []byte("next")) },
		"extended": func(name string) error { return files.Replace(name, []byte("good too")) },
	}

	for dir := range guards {
		for name := range changes {
			create(t, r.fs, filepath.Join(root, dir, name), good).Close()
		}
	}

	r.pair(false)
	r.disconnect()

	for dir := range guards {
		for name, change := range changes {
			must(t, change(filepath.Join(root, dir, name)))
		}
	}

	r.attach(r.b)
	saved := map[string]string{}
	keep, err := r.link.Rescue(func(rel string, content []byte) error { saved[rel] = string(content); return nil })

	want := map[string]string{
		"record/lost":    "good",
		"plain/flipped":  "good",
		"plain/lost":     "good",
		"plain/replaced": "good",
		"own/replaced":   "good",
	}

	if err != nil || !slices.Equal(keep, []string{"large/lost"}) || !maps.Equal(saved, want) {
		t.Fatalf("to keep: %q, saved: %q, error: %v", keep, saved, err)
	}

	kept, err := r.link.Keep(keep[0])
	must(t, errors.Join(err, r.link.Resync(t.Context(), mirror.ResyncOptions{})))
	for _, name := range []string{"own/flipped", "own/lost", kept + "/lost"} {
		must(t, sameBytes(tree(t, r.b, root)[name], good))
	}
}

func TestLostFile(t *testing.T) {
	r := newRig(t, 1, patient)
	create(t, r.fs, root+"/removed", noise(1))
	create(t, r.fs, root+"/lost", noise(1))
	must(t, r.fs.Remove(root+"/removed"))
	before := r.fs.LostFile()
	must(t, r.a.Remove(root+"/lost"))
	if after := r.fs.LostFile(); before != "" || after != root+"/lost" {
		t.Errorf("lost: %q, then %q", before, after)
	}
}

func TestReadIsConfined(t *testing.T) {
	dir := t.TempDir()
	outside := filepath.Join(t.TempDir(), "f")
	must(t, errors.Join(os.WriteFile(dir+"/f", nil, 0o600), os.WriteFile(dir+"/local", nil, 0o600), os.WriteFile(outside, nil, 0o600), os.Symlink(outside, dir+"/link")))
	for _, name := range []string{"f", "local", "./local", "link", outside} {
		if got := mirror.Read(dir, func(rel string) bool { return rel == "local" }, name, 0, 1); (got != nil) != (name == "f") {
			t.Errorf("%s reads as %v", name, got)
		}
	}
}

// A damaged sector is taken from the secondary. Between two valid ones, the block's content
// decides.
func TestLeafTableIsRepairedFromTheSecondary(t *testing.T) {
	r, name := newRig(t, 1, patient), root+"/leaves"
	r.pair(false)
	table, err := leaf.CreateTable(create(t, r.fs, name, noise(1)), leaf.DefaultZero)
	must(t, err)
	table.SetRebuilder(func([]leaf.Leaf, int64) error { return errors.New("the block is damaged too") })

	check := func(after string) {
		var e [1]leaf.Entry
		if err := table.Load(e[:], 0); err != nil || !e[0].Matches(2) {
			t.Errorf("after %s: %v, %v", after, e, err)
		}
	}

	must(t, table.Store([]leaf.Leaf{1}, 0))
	older := tree(t, r.a, root)["leaves"]
	must(t, errors.Join(table.Store([]leaf.Leaf{2}, 0), r.a.Corrupt(name, leaf.EntryOffset(0), 1)))
	check("a flip")

	for _, disk := range []mirror.Store{r.a, r.b} {
		f, err := disk.Open(name)
		must(t, errors.Join(err, table.Sync()))
		write(t, f, 0, older)
		must(t, errors.Join(f.Close(), table.RepairFromPartner(leaf.EntryOffset(0), func(l []leaf.Leaf, _ int64) error { l[0] = 2; return nil })))
		check("a lost write")
	}
}
