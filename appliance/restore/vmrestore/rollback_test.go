//weir:race-soak-only

package vmrestore

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:full-only
func TestRollback(t *testing.T) {
	runCases(t, map[string]func(*rig){"undo": undoChanges, "release": releaseHalfWritten})
}

//weir:full-only
func TestSavedDataIsEncrypted(t *testing.T) {
	runCases(t, map[string]func(*rig){"luks": saveEncrypted})
}

//weir:extra
func TestPreflight(t *testing.T) {
	runCases(t, map[string]func(*rig){"start": missingResources, "saving": noSpaceToSave})
}

//weir:extra
func TestCollidingBlocks(t *testing.T) {
	runCases(t, map[string]func(*rig){"failback": followConversion})
}

// followConversion writes points that differ only in colliding blocks, while their volume is
// converted. It then returns to an unconverted point, and undoes everything.
func followConversion(r *rig) {
	a, b := leaftest.Colliding(r.t)
	versions := []disks{content(1), content(1)}
	for i, blocks := range [][][]byte{{a, b}, {b, a}} {
		copy(versions[i]["hda"], blocks[0])
		copy(versions[i]["hda"][diskBytes/2:], blocks[1])
	}

	key, load := leaf.NewKey(), r.undoLogs()
	r.restore(versions[1])

	var result Result
	for i, scheme := range []leaf.Scheme{{}, {}, key.Below(10), key.Scheme(), {}} {
		r.provider.Scheme = scheme
		result = r.syncSaving(versions[i%2], load(), result)
		r.wantImage(r.Images[0], versions[i%2]["hda"])
		if i > 0 && result.Compared > diskBytes/2 {
			r.t.Errorf("for point %d, %d bytes were compared", i, result.Compared)
		}
	}

	u := load()
	r.must(u.Rollback(r.t.Context(), r.target, u.Original))
	r.wantImage(r.Images[0], versions[1]["hda"])

	// The next failback begins at a keyed point, so its checkpoint needs the key.
	r.provider.Scheme = key.Scheme()
	r.syncSaving(versions[0], load(), Result{})
	u = load()
	r.must(u.Rollback(r.t.Context(), r.target, u.Original))
	r.wantImage(r.Images[0], versions[1]["hda"])
}

// undoLogs returns a function that loads the committed undo log, as a gateway does after a crash.
func (r *rig) undoLogs() func() *UndoLog {
	stored, saving := []byte("{}"), Saving{KeyFile: r.file("key", []byte("passphrase"))}
	return func() *UndoLog {
		u := &UndoLog{Saving: saving}
		r.must(json.Unmarshal(stored, &u.Checkpoints))
		u.Commit = func() (err error) {
			stored, err = json.Marshal(u.Checkpoints)
			return err
		}
		return u
	}
}

func (r *rig) syncSaving(c disks, u *UndoLog, since Result) Result {
	r.t.Helper()
	result := r.sync(c, Options{UndoLog: u, Since: since})
	r.must(u.Commit())
	return result
}

func undoChanges(r *rig) {
	original, load := content(1), r.undoLogs()
	clear(original["hda"][1<<20:][:1<<19])
	r.restore(original)
	definition, c := r.definition(), content(1)
	c["hda"], c["hdb"] = random(2, diskBytes/2+512), append(c["hdb"], random(3, 4608)...)
	first := r.syncSaving(c, load(), Result{})
	c = disks{"hda": random(4, diskBytes), "hdd": random(5, 4096), "nvram": content(2)["nvram"]}
	r.syncSaving(c, load(), first)

	u := load()
	for _, path := range []string{r.Images[1], u.Original.Images[r.NVRAM].Logs[0].Path, u.KeyFile} {
		intact := r.read(path)
		r.must(os.WriteFile(path, append([]byte{^intact[0]}, intact[1:]...), 0o600))
		if err := u.Rollback(r.t.Context(), r.target, u.Original); err == nil {
			r.t.Fatalf("the change of %s was not noticed", path)
		}
		r.wantImage(r.Images[0], c["hda"])
		r.must(os.WriteFile(path, intact, 0o600))
	}

	r.must(u.Rollback(r.t.Context(), r.target, u.Original))
	if now := r.definition(); now != definition {
		r.t.Errorf("the definition was\n%s\nand is\n%s", definition, now)
	}

	r.release(original)
	if err := u.Rollback(r.t.Context(), r.target, u.Latest); !errors.Is(err, api.ErrConflict) {
		r.t.Errorf("rolling back a VM without the guard: %v", err)
	}
}

func releaseHalfWritten(r *rig) {
	load := r.undoLogs()
	first := r.syncSaving(content(1), load(), Result{})
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()

	if _, err := Sync(ctx, r.target, r.commit(content(2)), Options{
		UndoLog: load(),
		Since:   first,
		Progress: func(p api.Progress) {
			if p.What == "restoring disk hdb" && p.Done > 0 {
				cancel()
			}
		},
	}); err == nil {
		r.t.Fatal("the copy was not interrupted")
	}

	u := load()
	r.must(u.Rollback(r.t.Context(), r.target, u.Latest))
	r.release(content(1))
}

func saveEncrypted(r *rig) {
	const uuid = "0a81f5b2-8403-7b23-c8d6-21ccc2f80d6f"
	r.Libvirt.Virsh(r.t, "secret-define", r.file("secret", []byte("<secret private='yes'><uuid>"+uuid+"</uuid></secret>")))
	r.Libvirt.Virsh(r.t, "secret-set-value", uuid, "--file", r.file("value", base64.StdEncoding.AppendEncode(nil, []byte("word"))))
	r.Tool("qemu-img", "create", "--object=secret,id=s,data=word", "-f", "luks", "-o", "key-secret=s,iter-time=10,hash-alg=sha512", r.Images[1], "2M")
	r.edit(r.Images[1]+"'/>", r.Images[1]+"'/><encryption format='luks'><secret type='passphrase' uuid='"+uuid+"'/></encryption>")
	unsent, u, plain := content(1), r.undoLogs()(), filepath.Join(r.Scratch, "plain")
	copy(unsent["hdb"], "confidential")
	r.sync(unsent, Options{})
	r.must(Release(r.t.Context(), r.target))
	saved, err := SaveDifferences(r.t.Context(), r.target, r.commit(content(1)), u.Saving, nil)
	r.must(err)
	r.syncSaving(content(1), u, Result{})

	for _, path := range []string{saved[0].File, u.Original.Images[r.Images[1]].Logs[0].Path} {
		if bytes.Contains(r.read(path), []byte("confidential")) {
			r.t.Errorf("%s is not encrypted", path)
		}
	}

	if !bytes.Contains(r.read(saved[0].File), []byte("sha512\x00")) {
		r.t.Error("the LUKS header does not name SHA-512, so creating the file fails at random on a fast processor")
	}

	r.must(os.WriteFile(saved[0].Base, content(1)["hdb"], 0o600))
	r.Tool("qemu-img", "convert", "--object", "secret,id=key,file="+u.KeyFile, "--image-opts", "driver=qcow2,encrypt.key-secret=key,file.filename="+saved[0].File, plain)
	r.wantImage(plain, unsent["hdb"])
	r.must(u.Rollback(r.t.Context(), r.target, u.Original))
	r.Tool("qemu-img", "convert", "--object=secret,id=s,data=word", "--image-opts", "driver=luks,key-secret=s,file.filename="+r.Images[1], plain)
	r.wantImage(plain, unsent["hdb"])
}

func missingResources(r *rig) {
	definition, point := r.definition(), r.commit(content(1))
	device := func(text string) []string { return []string{"</devices>", text + "</devices>"} }
	for want, edit := range map[string][]string{
		"":                   device("<disk type='file' device='cdrom'><source file='/missing.iso' startupPolicy='optional'/><target dev='hdd'/></disk>"),
		"/missing.iso":       device("<disk type='file' device='cdrom'><source file='/missing.iso'/><target dev='hdd'/></disk>"),
		"volume cd in pool":  device("<disk type='volume' device='cdrom'><source pool='none' volume='cd'/><target dev='hdd'/></disk>"),
		"no network weirlan": device("<interface type='network'><source network='weirlan'/></interface>"),
		"device weirbr9":     device("<interface type='bridge'><source bridge='weirbr9'/></interface>"),
		"/missing-kernel":    {"</os>", "<kernel>/missing-kernel</kernel></os>"},
		"TiB of memory":      {"<memory unit='KiB'", "<memory unit='GiB'"},
		"of free huge pages": {"<memory unit='KiB'", "<memoryBacking><hugepages/></memoryBacking><memory unit='GiB'"},
	} {
		r.Libvirt.Define(r.t, strings.NewReplacer(edit...).Replace(definition))
		plan, err := Inspect(r.t.Context(), r.target, point)
		if err != nil || (plan.StartError == nil) != (want == "") || !strings.Contains(strings.Join(plan.Notes, "\n"), want) {
			r.t.Errorf("want %q, got %v, %v, %q", want, err, plan.StartError, plan.Notes)
		}
	}
}

func noSpaceToSave(r *rig) {
	testenv.NeedRoot(r.t, "to mount a small file system")
	r.restore(content(1))
	base, head, u := r.commit(content(1)), r.commit(content(2)), r.undoLogs()()
	r.target.Directory = filepath.Join(u.KeyFile, "below a file")

	if _, err := InspectFailback(r.t.Context(), r.target, head, base.ID, u.Saving); !errors.Is(err, api.ErrConflict) {
		r.t.Errorf("the dry run with an unusable directory: %v", err)
	}

	r.target.Directory = r.t.TempDir()
	r.Tool("mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", r.target.Directory)
	defer r.Tool("umount", r.target.Directory)

	if _, err := InspectFailback(r.t.Context(), r.target, head, base.ID, u.Saving); !errors.Is(err, target.ErrNoSpace) {
		r.t.Errorf("the dry run with a small directory: %v", err)
	}

	r.wantRefusal(content(2), Options{UndoLog: u}, "saving the blocks")
}
