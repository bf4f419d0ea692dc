package vmrestore

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target/shell"
)

// preflight collects the reasons for which a domain would not start on this host.
type preflight struct {
	*job
	l              *libvirt.Libvirt
	causes, advice []string
}

// checkHost checks what the job needs besides its images. A restore is useful even if the VM cannot
// start, so that only sets Plan.StartError.
func (j *job) checkHost(l *libvirt.Libvirt) error {
	scratch := cmp.Or(j.target.Scratch, vm.DefaultScratch)
	if err := mayWrite(scratch); err != nil {
		return api.Advise(fmt.Errorf("%w: the gateway cannot use the scratch directory %s: %w", api.ErrConflict, scratch, err), "create it, with access for the gateway and for QEMU")
	}

	p := &preflight{job: j, l: l}
	p.checkFiles()
	for _, x := range j.domain.root.All("devices", "interface") {
		p.checkInterface(x)
	}

	err := p.checkMemory()
	if len(p.causes) > 0 {
		text := "VM " + j.Domain + " cannot start on this host, because " + strings.Join(p.causes, ", and ")
		j.StartError = api.WithAdvice(fmt.Errorf("%w: %s", api.ErrConflict, text), api.Steps(p.advice...))
		j.note("%s", text)
	}

	return err
}

func (p *preflight) fail(cause, advice string) {
	if !slices.Contains(p.causes, cause) {
		p.causes, p.advice = append(p.causes, cause), append(p.advice, advice)
	}
}

func (p *preflight) virsh(args ...string) string {
	return shell.Join(append([]string{"virsh", "-c", p.target.Libvirt}, args...)...)
}

// orChange adds the alternative of changing the domain, if there is one to change.
func (p *preflight) orChange(advice, change string, command ...string) string {
	if p.Missing {
		return advice
	}
	return api.Step(advice+", or "+change, p.virsh(command...))
}

// checkFiles checks the files that the domain needs, and that the job does not write.
func (p *preflight) checkFiles() {
	root := p.domain.root
	for _, x := range root.All("devices", "disk") {
		if p.diskAt(x) == nil {
			p.checkDrive(x)
		}
	}

	paths := []string{root.Find("devices", "emulator").Content(), root.Find("os", "kernel").Content(), root.Find("os", "initrd").Content()}
	if loader := root.Find("os", "loader").Content(); strings.Contains(p.domain.text, ">"+loader+"<") { // the job writes any other loader
		paths = append(paths, loader)
	}

	for _, x := range root.All("devices", "filesystem", "source") {
		paths = append(paths, x.Attr("dir"))
	}

	for _, path := range paths {
		if isMissing(path) {
			p.fail(path+" is missing", "provide "+path)
		}
	}
}

func (p *preflight) checkDrive(x *virt.Node) {
	source, name := x.Find("source"), x.Find("target").Attr("dev")
	path := cmp.Or(source.Attr("file"), source.Attr("dev"), source.Attr("dir"))
	absent := isMissing(path)
	if pool, volume := source.Attr("pool"), source.Attr("volume"); volume != "" {
		found, err := virt.VolumePath(p.l, pool, volume)
		path, absent = "volume "+volume+" in pool "+pool, err != nil || isMissing(found)
	}

	switch cause := path + " for its drive " + name + " is missing"; {
	case !absent || source.Attr("startupPolicy") == "optional":
	case isRemovable(x):
		p.fail(cause, p.orChange("provide "+path, "eject it", "change-media", p.Domain, name, "--eject", "--config"))
	default:
		p.fail(cause, p.orChange("provide "+path, "detach it", "detach-disk", p.Domain, name, "--config"))
	}
}

func (p *preflight) checkInterface(x *virt.Node) {
	source := x.Find("source")
	switch x.Attr("type") {
	case "network":
		p.checkNetwork(source.Attr("network"))
	case "bridge", "direct":
		p.checkLink(cmp.Or(source.Attr("bridge"), source.Attr("dev")))
	}
}

func (p *preflight) checkNetwork(name string) {
	network, err := p.l.NetworkLookupByName(name)
	if err != nil {
		p.fail("libvirt has no network "+name, "define and start the network "+name)
		return
	}
	if active, _ := p.l.NetworkIsActive(network); active == 0 {
		p.fail("the network "+name+" is not active", api.Step("to start the network", p.virsh("net-start", name)))
	} else if bridge, err := p.l.NetworkGetBridgeName(network); err == nil { // not every network has one
		p.checkLink(bridge)
	}
}

func (p *preflight) checkLink(name string) {
	all, err := net.Interfaces()
	if err == nil && !slices.ContainsFunc(all, func(i net.Interface) bool { return i.Name == name }) {
		p.fail("the network device "+name+" is missing", "create the network device "+name)
	}
}

// checkMemory applies the limits of Linux, which overcommits ordinary memory, but refuses a single
// mapping that could never fit.
func (p *preflight) checkMemory() error {
	x := p.domain.root.Find("memory")
	need, err := humanize.ParseBytes(x.Content() + strings.TrimSuffix(cmp.Or(x.Attr("unit"), "KiB"), "ytes"))
	if err != nil {
		return fmt.Errorf("the memory size of VM %s: %w", p.Domain, err)
	}
	if p.Running { // it has its memory
		return nil
	}

	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return err
	}

	limit, kind := (uint64(info.Totalram)+uint64(info.Totalswap))*uint64(info.Unit), "memory"
	if p.domain.root.Find("memoryBacking", "hugepages") != nil {
		limit, kind = freeHugePages(), "free huge pages"
	} else {
		p.memory = need
	}

	if need > limit {
		p.fail(fmt.Sprintf("it needs %s of %s, and the host has %s", humanize.IBytes(need), kind, humanize.IBytes(limit)), "give the VM less memory, or the host more")
	}
	return nil
}

// freeHugePages returns the bytes in the unused huge pages of all sizes, including those that the
// kernel may add on demand.
func freeHugePages() (bytes uint64) {
	for _, counter := range []string{"free_hugepages", "nr_overcommit_hugepages"} {
		files, _ := filepath.Glob("/sys/kernel/mm/hugepages/*/" + counter) // the pattern is valid
		for _, file := range files {
			text, _ := os.ReadFile(file) // an unreadable counter adds nothing
			bytes += numberAfter(file, "hugepages-") << 10 * numberAfter(string(text), "")
		}
	}
	return bytes
}

// numberAfter returns the number that follows a label in text, or 0.
func numberAfter(text, label string) uint64 {
	_, rest, _ := strings.Cut(text, label)
	rest = strings.TrimSpace(rest)
	n, _ := strconv.ParseUint(strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789")), 10, 64)
	return n
}

// CheckTogether returns an error unless this host has the space for all plans. It returns a warning
// if their VMs would overcommit its memory.
func CheckTogether(plans ...Plan) (warning string, _ error) {
	space, memory := map[uint64]int64{}, uint64(0)
	for _, p := range plans {
		memory += p.memory
		for _, dir := range slices.Sorted(maps.Keys(p.Space)) {
			device := identify(existingParent(dir + "/")).device
			space[device] += p.Space[dir]
			if err := reserve.Measure(dir).Check("the failback, with the blocks that it saves,", space[device]); err != nil {
				return "", errNoSpaceToSave(err)
			}
		}
	}

	text, err := os.ReadFile("/proc/meminfo")
	if available := numberAfter(string(text), "MemAvailable:") << 10; err == nil && memory > available {
		warning = fmt.Sprintf("The VMs have %s of memory, and only %s are available on this host.", humanize.IBytes(memory), humanize.IBytes(available))
	}
	return warning, nil
}

func errNoSpaceToSave(shortage error) error {
	return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, shortage), "free some space, or run the failback at this gateway with --dir and another directory")
}
