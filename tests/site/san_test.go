package site

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	sanGateway = "san" // serves the attached volumes at home

	// spareBytes is the free space of that gateway beyond its reserve. It is too small for a second
	// copy of the datastore.
	spareBytes     = 48 << 20
	datastoreBytes = 56 << 20
)

// san is a site that also has attached volumes. They are in two groups, which leave and return
// together.
type san struct {
	*site
	volumes  []*volume
	serving  string // the gateway that has them
	stranger *stranger
	schedule string // the name of the only schedule of group files
	mode     string // of that group

	dueCrashes []stageCrash
}

func newSAN(t *testing.T, l *lab) *san {
	testenv.Need(t, "iscsi-inq", "mkfs.ext4")
	s := &san{site: newSite(t, l), serving: sanGateway}
	if *isolated {
		s.mountDataDisk()
	}

	s.launchGateway(sanGateway, "--log-budget", "16M", "--epoch-bytes", "4M")
	s.weir(node, "cluster", "site", "home", "gw1", "gw2", sanGateway)
	s.stranger = startStranger(t, map[string]portal{sanGateway: s.portals[sanGateway], l.standby.gateway: s.portals[l.standby.gateway]})

	s.weir(sanGateway, "group", "create", "files")
	datastore := make(cells, datastoreBytes/cellBytes)
	for i := range datastore {
		datastore[i] = byte(1 + s.rand.IntN(255))
	}

	s.addVolume(&volume{
		name:    "datastore",
		group:   "main",
		content: datastore,
		shared:  true,
		adopted: s.image("raw", datastore),
	}, true)

	s.addVolume(&volume{name: "db", group: "main", content: make(cells, 64)}, true)
	s.addVolume(&volume{name: "share", group: "files", content: make(cells, 64)}, false)
	s.addStandbyDisks()
	s.changeSettings()
	s.useVolumes()
	s.commit()

	if *isolated {
		s.fillDataDisk()
	}

	s.populate(1)
	return s
}

// mountDataDisk gives the gateway a file system of which a fifth is a little more than the reserve
// of 1 GiB.
func (s *san) mountDataDisk() {
	image, dir := s.path("ext4"), s.named(sanGateway)
	s.tool("mkfs.ext4", "-q", "-m", "0", "-N", "4096", "-O", "^has_journal", image, "5400M")
	s.must(os.Mkdir(dir, 0o700))
	s.tool("mount", "-o", "loop", image, dir)
	s.t.Cleanup(func() {
		s.must(s.daemons[sanGateway].Stop())
		s.must(syscall.Unmount(dir, syscall.MNT_DETACH))
	})
	s.must(os.Chmod(dir, 0o700))
}

func (s *san) fillDataDisk() {
	dir := s.named(sanGateway)
	s.tool("fallocate", "-l", fmt.Sprint(reserve.Measure(dir).Available()-spareBytes), dir+"/lost+found/filler")
	if space := reserve.Measure(dir); space.Free > space.Size/5 {
		s.t.Fatalf("the data disk is less than 80 %% full: %+v", space)
	}
}

// addStandbyDisks gives a standby disk to each volume that has never had one.
func (s *san) addStandbyDisks() {
	existing := s.disksOfVolumes()
	for _, v := range s.volumes {
		if !v.hadDisk && len(existing[v.name]) == 0 {
			s.repeat(sanGateway, "disk", "add", v.name, "raw", s.named("disks/"+v.name+".img"))
		}
		v.hadDisk = true
	}
}

// localName returns the name of a group at the gateway that serves it.
func (s *san) localName(group string) string {
	if i := slices.IndexFunc(s.volumes, func(v *volume) bool { return v.group == group }); i >= 0 {
		return s.volumes[i].describe().Group
	}
	return group
}

func (s *san) useVolumes() {
	for _, v := range s.volumes {
		v.use()
	}
}

func (s *san) commit() {
	for _, v := range s.volumes {
		s.repeat(s.serving, "wait", v.name)
	}
}

func (s *san) changeSettings() {
	group := s.localName("files")
	if s.schedule != "" {
		s.weir(s.serving, "snapshot", "schedule", "delete", s.schedule, "--group", group)
	}
	s.schedule = fmt.Sprint("nightly", s.number())
	s.weir(s.serving, "snapshot", "schedule", "set", s.schedule, "--expire", "14d", "--group", group)
	s.mode = s.oneOf("sync", "async")
	s.weir(s.serving, "group", "mode", s.mode, group)
}

// change applies an administrator's changes at the gateway that serves the volumes.
func (s *san) change() {
	if s.coin() {
		s.changeSettings()
	}
	if v := pick(s.site, s.volumes); v.secret != "" {
		v.changeAccess()
	}

	if v := pick(s.site, s.volumes); v.adopted == "" && s.coin() {
		v.content = append(v.content, make(cells, 4)...)
		s.weir(s.serving, "volume", "resize", v.name, fmt.Sprint(len(v.content)*cellBytes))
	}

	if len(s.volumes) < 5 && s.oneIn(4) {
		s.addVolume(&volume{
			name:    fmt.Sprint("new", s.number()),
			group:   s.oneOf("main", "files"),
			content: make(cells, 32),
		}, true)
	}

	s.useVolumes()
}

// expectAt checks that a gateway serves the volumes, with the model's content and settings.
func (s *san) expectAt(gateway string) {
	s.t.Helper()
	s.serving = gateway
	for _, v := range s.volumes {
		v.check()
	}

	if s.oneIn(6) {
		s.volumes[1].checkExclusive()
	}

	group := s.localName("files")
	schedules := s.weir(gateway, "snapshot", "schedule", "list", "--group", group)
	mode := s.weir(gateway, "group", "show", group)
	hasSchedule := slices.Contains(strings.Fields(schedules), s.schedule) && strings.Count(schedules, "nightly") == 1
	if !hasSchedule || !slices.Contains(strings.Fields(mode), s.mode) {
		s.t.Fatalf("WRONG SETTINGS at %s; want %s and %s:\n%s%s", gateway, s.schedule, s.mode, schedules, mode)
	}
}

// expectCleanedUp checks that the disks at both sites follow the volumes, and that the standby
// gateway has kept nothing.
func (s *san) expectCleanedUp() {
	s.useVolumes()
	s.commit()

	disks := s.disksOfVolumes()
	for _, v := range s.volumes {
		if _, err := s.api(s.standby.gateway).Volume(s.t.Context(), v.name); !errors.Is(err, api.ErrNotFound) {
			s.t.Fatalf("LEFT OVER: the standby gateway still has %s (%v)", v.name, err)
		}

		images := disks[v.name]
		if v.hadDisk && len(images) != 1 {
			s.t.Fatalf("WRONG DISKS: %s has the standby disks %q", v.name, images)
		}
		if v.adopted != "" {
			images = append(images, v.adopted)
		}

		for _, image := range images {
			s.await("the disk follows "+v.name, func() error { return v.compare(image) })
		}
	}
}

// disksOfVolumes returns the paths of the standby disks by the name of their volume.
func (s *san) disksOfVolumes() map[string][]string {
	status, err := s.api(node).Status(s.t.Context())
	s.must(err)
	paths := map[string][]string{}
	for _, d := range status.Disks {
		paths[d.Volume] = append(paths[d.Volume], d.Place)
	}
	return paths
}
