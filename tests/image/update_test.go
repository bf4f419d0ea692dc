package image

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/harness/updatetest"
)

// prepareReleasedImage builds the image of the newest release with that release's script, and keeps
// it beside the release's binary.
func (s *site) prepareReleasedImage() {
	release := harness.NewestRelease()
	binary := releasetest.Binary(s.t)
	dir := filepath.Join(filepath.Dir(binary), "image")
	if _, err := os.Stat(dir); err != nil {
		source := s.t.TempDir()
		archive := filepath.Join(source, "source.tar")
		s.run("git", "-C", s.root, "archive", "-o", archive, release.Commit)
		s.run("tar", "-C", source, "-xf", archive)
		s.run(filepath.Join(source, "appliance/image/builder/build.sh"), binary, dir+".new", release.Version)
		s.must(os.Rename(dir+".new", dir))
	}

	s.must(os.Symlink(dir, filepath.Join(s.dir, "released")))
}

const releasedSeed = `hostname: old
weir:
  format_data_disk: true
  roles:
    up: {nbd: "0.0.0.0:10809", admin: "0.0.0.0:8480", volumes: [{name: web, size: 32M}]}
`

// TestUpdateOfAReleasedAppliance updates an appliance of the newest release at its screen. Without
// a serial port it has no user, so the owner creates one at the screen, too. The next update and a
// rollback use the System page. The volume must keep its data throughout.
//
//weir:full-only
func TestUpdateOfAReleasedAppliance(t *testing.T) {
	inSite(t, (*site).prepareReleasedImage, func(s *site) {
		a := s.deploy("old", filepath.Join(s.dir, "released"))
		a.disks = []string{a.file("update")}
		s.run("cp", filepath.Join(*built, "weir.update"), a.file("update"))
		a.powerOn()
		link := a.sees(setupLink)
		url := link[1]
		volume := "nbd://" + link[2] + "/web"
		_, err := call(t.Context(), "POST", url+"/api/v1/appliance", link[3], releasedSeed)
		s.must(err)
		s.onVolume(volume, writeData)

		a.answers("weir>", "u")
		a.answers("anyway:", "unsigned")
		version := a.sees(`Weir appliance ([0-9.]+)\n +previous version: ` + harness.NewestRelease().Version + `\n(?s:.*)up: ok`)[1]
		s.onVolume(volume, checkData)
		a.sees("there is no user yet")
		a.answers("weir>", "w")
		a.answers("empty for admin:", "")
		a.answers(`New password.*:`, password)
		a.answers("Repeat the password:", password)
		a.sees("admin can log in")
		s.browse(url, "use the System page", nil)

		update := updatetest.Relabel(t, *built, "9.0.0", "", nil)
		s.run("dd", "if="+update, "of="+a.file("partial"), "bs=1M", "count=20")
		s.browse(url, "install an update", facts{"partial": a.file("partial"), "file": update})
		s.browse(url, "restart", nil)
		a.sees(`Weir appliance 9.0.0\n`)
		s.onVolume(volume, checkData)
		s.browse(url, "roll back", nil)
		s.browse(url, "restart", nil)
		a.sees(`Weir appliance ` + version + `\n(?s:.*)up: ok`)
		s.onVolume(volume, checkData)
	})
}
