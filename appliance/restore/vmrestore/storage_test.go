package vmrestore

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:extra
func TestKindsOfStorage(t *testing.T) {
	runCases(t, map[string]func(*rig){
		"network":     networkDisk,
		"damaged":     damagedImage,
		"thin":        thinImages,
		"lostStorage": lostStorage,
		"noSecret":    noSecret,
		"noSocket":    noSocket,
	})
}

// libvirt spends seconds on the key of each new image.
//
//weir:full-only
func TestEncryptedDisks(t *testing.T) {
	runCases(t, map[string]func(*rig){"encrypted": encryptedDisks})
}

func (r *rig) diskServers() []string {
	return strings.Fields(r.Libvirt.Virsh(r.t, "list", "--transient", "--uuid"))
}

// serveOverNBD replaces the VM's disk i with a network disk on the same image.
func (r *rig) serveOverNBD(i int) {
	name := vmtest.DiskNames[i]
	at := client.Place{Network: "unix", Address: filepath.Join(r.Scratch, name)}
	server := exec.CommandContext(r.t.Context(), "qemu-nbd", "--persistent", "--shared=4", "--socket="+at.Address, "--image-opts", "driver=file,locking=off,filename="+r.Images[i])
	r.must(server.Start())
	r.t.Cleanup(func() { _ = server.Wait() })

	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()

	c, err := client.Open(ctx, at)
	for ; err != nil; c, err = client.Open(ctx, at) {
		r.must(backoff.Sleep(ctx, 10*time.Millisecond))
	}

	r.must(errors.Join(c.Close(), os.Chmod(at.Address, 0o777)))
	r.virsh("detach-disk", name, "--config")
	r.edit("</devices>", fmt.Sprintf(`<disk type='network'><driver type='%s'/><source protocol='nbd'><host transport='unix' socket='%s'/></source>
		<target dev='%s'/></disk></devices>`, r.Formats[i], at.Address, name))
}

func networkDisk(r *rig) {
	r.serveOverNBD(1)
	r.target.Exclude = []string{"hda"}
	c, before := twoDisks(1), r.definition()
	r.provider.Damaged.Add(0, 4096)
	r.provider.Scrubbed = true
	r.wantRefusal(c, Options{}, "no good copy")
	r.provider.Damaged = nil

	opt := Options{Session: &Session{}}
	defer opt.Session.Close()

	step := func(compared int64) {
		r.t.Helper()
		c["hdb"][0]++
		if opt.Since = r.sync(c, opt); opt.Since.Compared != compared {
			r.t.Errorf("compared %d bytes, want %d", opt.Since.Compared, compared)
		}
		r.wantImage(r.Images[1], c["hdb"])
	}

	step(diskBytes)
	r.wantNoStart()
	servers := r.diskServers()
	step(4096)

	domains, err := vm.Domains(r.t.Context(), r.target.Libvirt)
	if len(servers) != 1 || !slices.Equal(servers, r.diskServers()) || len(domains) != 1 || err != nil {
		r.t.Fatalf("the servers were %v, and are %v; the VMs are %v, %v", servers, r.diskServers(), domains, err)
	}

	for _, event := range []func(){
		func() { r.Libvirt.Virsh(r.t, "destroy", servers[0]) },
		func() { opt.Recheck = true },
	} {
		r.Tool("qemu-io", "-f", "raw", "-c", "write 1M 512", r.Images[1]) // as another host would
		event()
		step(diskBytes)
	}

	r.must(Release(r.t.Context(), r.target))
	if r.definition() != before || len(r.diskServers()) > 0 {
		r.t.Errorf("the servers %v remain, or the definition has changed:\n%s", r.diskServers(), r.definition())
	}
}

// damageFirstImage zeroes reference counts, and returns the file's content.
func (r *rig) damageFirstImage() []byte {
	image := r.read(r.Images[0])
	table := binary.BigEndian.Uint64(image[48:])
	clear(image[binary.BigEndian.Uint64(image[table:]):][:512])
	r.must(os.WriteFile(r.Images[0], image, 0o600))
	return image
}

func damagedImage(r *rig) {
	c := disks{"hda": random(1, diskBytes), "hdb": make([]byte, diskBytes)}
	r.Tool("qemu-img", "convert", "-O", "qcow2", r.file("content", c["hda"]), r.Images[0])
	damaged := r.damageFirstImage()

	if result := r.restore(c); result.Received != 0 {
		r.t.Errorf("received %d bytes that the damaged image has", result.Received)
	}

	r.wantImage(r.Images[0]+".damaged", damaged)

	r.t.Log("only libvirt can read the image")
	damaged = r.damageFirstImage()
	r.serveOverNBD(0)
	r.restore(c)

	if !bytes.Equal(r.read(r.Images[0]), damaged) {
		r.t.Error("the damaged image was written")
	}
}

func thinImages(r *rig) {
	for i, image := range r.Images {
		r.Tool("qemu-io", "-f", r.Formats[i], "-c", "write 0 2M", image)
	}
	r.restore(disks{"hda": make([]byte, diskBytes), "hdb": make([]byte, diskBytes)})
	for _, image := range r.Images {
		var st unix.Stat_t
		if r.must(unix.Stat(image, &st)); st.Blocks*512 > diskBytes/4 {
			r.t.Errorf("%s occupies %d bytes", image, st.Blocks*512)
		}
	}
}

func lostStorage(r *rig) {
	c, gone, pool := twoDisks(1), filepath.Join(r.Scratch, "array", "images"), filepath.Join(r.Scratch, "pool")
	r.Libvirt.Virsh(r.t, "pool-define-as", "lost", "dir", "--target", pool)
	r.replaceSecondDisk("volume", "pool='lost' volume='data'")
	r.edit(r.Images[0], filepath.Join(gone, "hda.qcow2"))

	if plan, err := Inspect(r.t.Context(), r.target, r.commit(c)); err != nil || plan.Space[gone] != diskBytes || !isMissing(gone) {
		r.t.Fatalf("got %+v, %v", plan, err)
	}

	r.sync(c, Options{})
	r.must(Release(r.t.Context(), r.target))
	r.wantImage(filepath.Join(gone, "hda.qcow2"), c["hda"])
	r.wantImage(r.Libvirt.Virsh(r.t, "vol-path", "data", "lost"), c["hdb"])

	r.must(os.RemoveAll(gone))
	r.replaceSecondDisk("block", "dev='"+filepath.Join(gone, "device")+"'")
	r.wantRefusal(c, Options{}, "does not exist")
	r.target.Directory = r.file("file", nil)
	r.wantRefusal(c, Options{}, "not a directory")
	r.target.Directory = filepath.Join(r.Scratch, "spare")
	r.restore(c)

	if list := r.virsh("domblklist"); strings.Count(list, r.target.Directory) != 2 {
		r.t.Errorf("the new images are not in the named directory:\n%s", list)
	}
}

const (
	secretUUID = "00000000-0000-4000-8000-000000000001"
	encryption = "<encryption format='luks'><secret type='passphrase' uuid='" + secretUUID + "'/></encryption>"
)

func noSocket(r *rig) {
	r.target.Scratch = filepath.Join(r.Scratch, "missing")
	r.wantRefusal(twoDisks(1), Options{}, "libvirt cannot open")
	if servers := r.diskServers(); len(servers) > 0 {
		r.t.Errorf("the servers %v remain", servers)
	}
}

func noSecret(r *rig) {
	p := r.commit(disks{"hda": random(1, diskBytes), "hdd": random(2, diskBytes)})
	p.Definition.Disks[1].Encrypted = true
	if _, err := Inspect(r.t.Context(), r.target, p); !strings.Contains(fmt.Sprint(err), "names no secret") {
		r.t.Errorf("got %v", err)
	}
	r.edit(r.Images[1]+"'/>", r.Images[1]+".gone'/>"+encryption)
	r.wantRefusal(twoDisks(1), Options{}, "must be encrypted")
}

func encryptedDisks(r *rig) {
	const object = "--object=secret,id=s,data=word"
	r.Libvirt.Virsh(r.t, "secret-define", r.file("secret", []byte("<secret private='yes'><uuid>"+secretUUID+"</uuid></secret>")))
	r.Libvirt.Virsh(r.t, "secret-set-value", secretUUID, "--file", r.file("value", base64.StdEncoding.AppendEncode(nil, []byte("word"))))
	r.Tool("qemu-img", "create", object, "-f", "qcow2", "-o", "encrypt.format=luks,encrypt.key-secret=s,encrypt.iter-time=10,encrypt.hash-alg=sha512", r.Images[0], "1M")
	r.Tool("qemu-img", "create", object, "-f", "luks", "-o", "key-secret=s,iter-time=10,hash-alg=sha512", r.Images[1], "3M")
	r.edit(r.Images[0]+"'/>", r.Images[0]+"'/>"+encryption, r.Images[1]+"'/>", r.Images[1]+"'>"+encryption+"</source>")
	c := twoDisks(1)
	clear(c["hdb"][8192:][:1<<20])

	restore := func() {
		r.t.Helper()
		r.sync(c, Options{})
		r.must(Release(r.t.Context(), r.target))
		for i, options := range []string{"driver=qcow2,encrypt.key-secret=s", "driver=luks,key-secret=s"} {
			plain := filepath.Join(r.Scratch, "plain")
			r.Tool("qemu-img", "convert", object, "--image-opts", options+",file.filename="+r.Images[i], plain)
			r.wantImage(plain, c[vmtest.DiskNames[i]])
		}
	}

	if restore(); !isMissing(r.Images[0] + ".damaged") {
		r.t.Fatal("an intact image was set aside")
	}

	damaged := r.damageFirstImage()
	r.must(os.Remove(r.Images[1]))
	restore()
	r.wantImage(r.Images[0]+".damaged", damaged)

	for _, image := range r.Images {
		if !bytes.Contains(r.read(image), []byte("sha512\x00")) {
			r.t.Errorf("the LUKS header of %s does not name SHA-512, so creating it fails at random on a fast processor", image)
		}
	}

	previewAfterAPull(r, r.commit(c))
}

// previewAfterAPull previews the restore of a running VM whose first disk has a stream job that has
// ended, but is not dismissed. Listing the nodes at that time crashes QEMU 7.2.
func previewAfterAPull(r *rig, p Point) {
	r.virsh("start")
	var devices []struct {
		Inserted struct {
			Node   string `json:"node-name"`
			Driver string `json:"drv"`
		}
	}
	r.Monitor("query-block", nil, &devices)
	for _, d := range devices {
		if d.Inserted.Driver == "qcow2" {
			r.Monitor("block-stream", qmp.Args{"job-id": "pull", "device": d.Inserted.Node, "auto-dismiss": false}, nil)
		}
	}

	testenv.Until(r.t, "the pull has ended", func() bool {
		var jobs []struct{ Status string }
		r.Monitor("query-jobs", nil, &jobs)
		return len(jobs) == 1 && jobs[0].Status == "concluded"
	})

	plan, err := Inspect(r.t.Context(), r.target, p)
	if state := r.virsh("domstate"); err != nil || !plan.Running || !strings.Contains(state, "running") {
		r.t.Errorf("after the preview, the VM is %s: %v", state, err)
	}
}

// writeAfter returns a function for Options.Progress that changes a byte in the middle of a file
// once, at the end of a step.
func (r *rig) writeAfter(step, path string) func(api.Progress) {
	done := false
	return func(p api.Progress) {
		if done || p.What != step || p.Done < p.Total {
			return
		}
		done = true
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		r.must(err)
		_, err = f.WriteAt([]byte{^r.read(path)[diskBytes/2]}, diskBytes/2)
		r.must(errors.Join(err, f.Close()))
	}
}

// A failback's copy must not take another program's write for its own, whether or not it has to
// write the image too.
//
//weir:extra
func TestWriteByAnotherProgramDuringACopy(t *testing.T) {
	test := func(ownChange byte) func(*rig) {
		return func(r *rig) {
			c := twoDisks(1)
			opt := r.beginFailback(r.commit(c))
			opt.Since = r.sync(c, opt)
			c["hda"][0]++
			c["hdb"][diskBytes-1] += ownChange
			point := r.commit(c)
			opt.Progress = r.writeAfter("restoring disk hda", r.Images[1])

			_, err := Sync(r.t.Context(), r.target, point, opt)
			if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "another program has written to "+r.Images[1]) {
				r.t.Errorf("the copy has returned %v", err)
			}

			r.syncTo(point, opt)
			r.wantImage(r.Images[1], c["hdb"])
		}
	}

	runCases(t, map[string]func(*rig){"unchanged": test(0), "changed": test(1)})
}
