package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestListedPlaces(t *testing.T) {
	dir := t.TempDir()
	in, out := dir+"/disks", dir+"/disks2"
	if err := errors.Join(os.Mkdir(in, 0o700), os.Mkdir(out, 0o700), os.WriteFile(out+"/file", nil, 0o600), os.WriteFile(in+"/text", []byte("text"), 0o600),
		os.Symlink(out, in+"/folder"), os.Symlink(out+"/file", in+"/link"), os.Symlink(out+"/new", in+"/dangling"), os.Symlink(in+"/text", out+"/inward"),
		os.Symlink(in, dir+"/alias")); err != nil {
		t.Fatal(err)
	}

	p, err := ParseAllowlist([]string{dir + "/alias/", out + "/one.img", "nbd://a.example", "nbds://b.example:99/web", "nbd+unix:///?socket=" + dir + "/s"})
	if err != nil {
		t.Fatal(err)
	}

	cases := map[string]bool{
		in + "/new": true, in + "/text": true, dir + "/alias/a/b": true, out + "/one.img": true,
		out + "/new": false, out + "/one.img2": false, in + "/../disks2/new": false, in + "/folder/new": false, in + "/folder/../new": false,
		in + "/link": false, in + "/dangling": false, out + "/inward": false, "disks/new": false,
		"nbd://a.example:10809/x": true, "nbds://b.example:99/web": true, "nbd+unix:///x?socket=" + dir + "/s": true,
		"nbd://a.example:22/x": false, "nbds://b.example:99/db": false, "nbd://b.example:99/web": false, "nbd+unix:///x?socket=" + in + "/s": false,
	}

	// Root alone makes devices. These have a number for local use, and are never opened.
	if device := int(unix.Mkdev(60, 0)); errors.Join(unix.Mknod(in+"/dev", unix.S_IFBLK, device), unix.Mknod(out+"/dev", unix.S_IFBLK, device),
		os.Symlink(in+"/dev", out+"/by-id"), os.Symlink(out+"/dev", in+"/by-id")) == nil {
		cases[in+"/dev"], cases[out+"/by-id"], cases[out+"/dev"], cases[in+"/by-id"] = true, true, false, false
	}

	none, _ := ParseAllowlist([]string{"off"})
	empty, _ := ParseAllowlist([]string{})
	for place, allowed := range cases {
		s := Spec{Kind: Raw, Place: place, Policy: Overwrite}
		if strings.HasPrefix(place, "nbd") {
			s.Kind = NBD
		}
		if err := p.Allow(s); allowed && err != nil || !allowed && !errors.Is(err, ErrPlace) {
			t.Errorf("%s: %v, want allowed %v", place, err, allowed)
		}
		if none.Allow(s) == nil || empty.Allow(s) == nil {
			t.Errorf("off or an empty list allows %s", place)
		}
	}

	for _, list := range [][]string{{""}, {"srv"}, {"off", "/srv"}, {"http://a.example"}} {
		if _, err := ParseAllowlist(list); err == nil {
			t.Errorf("%q is taken", list)
		}
	}
}

func TestStateFilesAreNoPlaces(t *testing.T) {
	dir := t.TempDir()
	other := records{spec: Spec{Kind: Raw, Place: dir + "/a.img"}}
	listed, err := ParseAllowlist([]string{dir})
	if err = errors.Join(err, os.WriteFile(other.sidecarPath(), nil, 0o600), os.Symlink(other.sidecarPath(), dir+"/link")); err != nil {
		t.Fatal(err)
	}

	for place, allowed := range map[string]bool{
		other.sidecarPath():          false,
		other.sidecarPath() + ".tmp": false,
		other.savedPath():            false,
		dir + "/link":                false,
		dir + "/later.img.weir":      false,
		dir + "/a.img.WEIR":          false,
		dir + "/weir":                true,
		dir + "/a.weir.img":          true,
	} {
		for _, p := range []Allowlist{listed, {}} {
			for _, err := range []error{p.Allow(Spec{Kind: Raw, Place: place, Policy: Resync}), p.AllowPath(place)} {
				if allowed && err != nil || !allowed && !errors.Is(err, ErrPlace) {
					t.Errorf("%s with the list %q: %v, want allowed %v", place, p.listed, err, allowed)
				}
			}
		}
	}
}

func TestOtherFilesAreSpared(t *testing.T) {
	sectors := func(head string) string { return head + strings.Repeat("\x00", 4096-len(head)) }
	for content, image := range map[string]bool{
		"":                                       true,
		"\x00\x00\x00":                           true,
		sectors("XFSB"):                          true,
		strings.Repeat("\x93\x01\xfe\x7a", 1024): true,
		strings.Repeat("Z", 512):                 true,
		"a note\n":                               false,
		strings.Repeat("a line.\n", 512):         false,
		sectors("\x7fELF"):                       false,
		sectors("SQLite format 3"):               false,
		"\x01\x02\x03":                           false,
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, policy := range []Policy{Resync, Overwrite} {
			if err := (Allowlist{}).Allow(Spec{Kind: Raw, Place: path, Policy: policy}); (err == nil) != image {
				t.Errorf("%.20q, %s: %v", content, policy, err)
			}
		}
	}
}

func FuzzParsePlaces(f *testing.F) {
	for _, s := range []string{"off", "/srv/../a", "nbd://a.example/x", "nbds+unix:///?socket=/s"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, entry string) {
		if p, err := ParseAllowlist([]string{entry}); err == nil && entry != Anywhere && (p.Allow(Spec{Kind: NBD, Place: entry}) == nil) != (len(p.servers) == 1) {
			t.Errorf("%q is not what it lists", entry)
		}
	})
}
