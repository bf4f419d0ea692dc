package group

import (
	"fmt"
	"os"
	"strings"
)

// bootFile names the run of the kernel that this process is in; proc_sys_kernel(5).
const bootFile = "/proc/sys/kernel/random/boot_id"

// RecordBoot notes in which run of the machine the gateway works, until it has ended in order. lostMemory says that the one
// before ended with its machine: what it had in memory alone is gone.
func (g *Shared) RecordBoot() (lostMemory bool, err error) {
	b, err := os.ReadFile(bootFile)
	if err != nil {
		return false, fmt.Errorf("which run of the machine this is: %w", err)
	}
	boot, last := strings.TrimSpace(string(b)), g.File.Get().Boot
	if boot != last {
		err = g.File.Change(func(f *GatewayFile) { f.Boot = boot })
	}
	g.Proc.Closers.Add("note of the machine's run", func() error {
		return g.File.Change(func(f *GatewayFile) { f.Boot = "" })
	})
	return last != "" && last != boot, err
}

// WarnLostWrites names the volumes whose hosts may miss writes, if they went on while the machine did not.
func (g *Group) WarnLostWrites() {
	var names []string
	for _, v := range g.Path.Volumes() {
		if v.Cached() {
			names = append(names, v.Name())
		}
	}
	if len(names) > 0 {
		g.Event("warning", "volume.lost", fmt.Sprintf("this machine went down under the gateway: of volumes with cached writes (%s) the last ones may be missing. "+
			"Hosts that went on do not notice: restart them, so that they check their file systems", strings.Join(names, ", ")))
	}
}
