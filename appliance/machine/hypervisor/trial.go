package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// ErrNotTried reports that a trial could not create its files.
var ErrNotTried = errors.New("no trial file can be created")

const (
	// trialName is the pattern for the names of trial files.
	trialName = "weir-readiness-*.trial"
	// trialFileAge is the age at which a trial file must have been left by a process that was
	// killed.
	trialFileAge = 10 * time.Minute
	// trialUnit is a multiple of every alignment that storage requires.
	trialUnit = 64 << 10
)

// trialDomain is named like the machine of a drill, so that no gateway protects it. All trials of a
// process share the name, because libvirt keeps a log for each name.
var (
	trialDomain = fmt.Sprintf("drill-%08x-readiness", rand.Uint32())
	trialMutex  sync.Mutex
)

// FileKind has the properties of a disk file, apart from its directory, that decide whether QEMU
// can open it.
type FileKind struct {
	Mode      fs.FileMode
	Remainder int64 // of its size, modulo trialUnit
	BlockSize int   // as the guest sees it
}

// KindOf returns the kind of a disk file.
func KindOf(file fs.FileInfo, blockSize int) FileKind {
	return FileKind{Mode: file.Mode().Perm(), Remainder: file.Size() % trialUnit, BlockSize: blockSize}
}

// TryFiles creates a sparse file of each kind in dir, and has QEMU open them as it opens the disks
// of a failover. The machine is never resumed, and libvirt also removes it if this process is
// killed.
func (h *Hypervisor) TryFiles(ctx context.Context, offer Host, dir string, kinds []FileKind) error {
	trialMutex.Lock()
	defer trialMutex.Unlock()

	removeOldTrialFiles(dir)
	m := hostconfig.Machine{
		Name:       trialDomain,
		Definition: machinedef.Definition{CPUs: 1, MemoryBytes: machinedef.MemoryBytesMin, Firmware: api.FirmwareBIOS},
		Disks:      map[string]hostconfig.Disk{},
		Emulated:   !offer.KVM,
	}

	for i, kind := range kinds[:min(len(kinds), machinedef.DisksMax)] {
		f, err := os.CreateTemp(dir, trialName)
		if err == nil {
			defer os.Remove(f.Name())
			err = f.Truncate(trialUnit + kind.Remainder)
			if err == nil {
				err = f.Chmod(kind.Mode)
			}
			err = errors.Join(err, f.Close())
		}

		if err != nil {
			return fmt.Errorf("%w: %w", ErrNotTried, err)
		}

		volume := fmt.Sprint(i)
		m.Disks[volume] = hostconfig.Disk{Kind: hostconfig.File, Place: f.Name()}

		m.Definition.Disks = append(m.Definition.Disks, machinedef.Disk{
			Volume:    volume,
			Bus:       api.BusVirtio,
			BlockSize: kind.BlockSize,
		})
	}

	text, err := m.DomainXML()
	if err != nil {
		return err
	}

	return h.do(ctx, func(l *libvirt.Libvirt) error {
		domain, err := l.DomainCreateXML(text, libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
		if err == nil {
			_ = l.DomainDestroy(domain) // otherwise it ends with the connection
		}
		return err
	})
}

func removeOldTrialFiles(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if isTrial, _ := filepath.Match(trialName, e.Name()); !isTrial {
			continue
		}
		if info, err := e.Info(); err == nil && info.Size() < 2*trialUnit && time.Since(info.ModTime()) > trialFileAge {
			_ = os.Remove(filepath.Join(dir, e.Name())) // the next trial tries again
		}
	}
}
