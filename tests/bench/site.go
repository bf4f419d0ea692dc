package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
)

// measureSite measures the first copy of a site, until the disks at the other site have everything on
// stable storage. Each turn has new servers, and fails unless those disks are right.
func measureSite(ctx context.Context, o options) (string, error) {
	o, err := withDatabaseDefaults(o)
	if err != nil {
		return "", err
	}

	// The images come first, because the job's own network has no route to Debian's archive.
	images, err := keptSite(ctx, o)
	if err != nil {
		return "", err
	}

	job := databaseJob{
		name:   "site",
		method: func(o options) string { return fmt.Sprintf("`go run ./tests/bench -rounds %d site`", o.rounds) },
		columns: []string{"line", weirSecondsColumn, tunedSecondsColumn, "Weir's rate ÷ tuned",
			"Weir's link, MB", "tuned mirror's link, MB", "restic's repository, MB"},
	}

	for _, mbit := range []float64{100, 20} {
		line := wanLine{"30 ms,", harness.LineShape{Mbit: mbit, RoundTrip: 30 * ms, Queue: 100 * ms}, 1500}
		job.rows = append(job.rows, databaseRow{
			name:    line.String(),
			measure: func(ctx context.Context, o options) ([]string, error) { return images.race(ctx, o, line) },
		})
	}
	return job.run(ctx, o)
}

// site lists the raw disk images of some servers. Each image is named after its server.
type site []string

func serverOf(image string) string { return strings.TrimSuffix(filepath.Base(image), ".raw") }

// keptSite returns the images in the directory "site" below -images. If that directory does not
// exist, it builds the example site there.
func keptSite(ctx context.Context, o options) (site, error) {
	dir, err := filepath.Abs(filepath.Join(o.images, "site"))
	if err != nil {
		return nil, err
	}

	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if _, err := runAtRoot(ctx, []string{"tests/bench/site.sh", dir + ".new"}); err != nil {
			return nil, err
		}
		if err := os.Rename(dir+".new", dir); err != nil {
			return nil, err
		}
	}
	return filepath.Glob(filepath.Join(dir, "*.raw"))
}

// timedCopy runs the copy of a site on the limited line, and measures it.
type timedCopy func(work func(context.Context) error) error

// race lets Weir and the tuned mirror take turns, and returns the cells of a row after its name.
func (s site) race(ctx context.Context, o options, line wanLine) ([]string, error) {
	contenders := []struct {
		congestion string
		copy       func(ctx context.Context, o options, standby string, timed timedCopy) error
	}{{cubic, s.protect}, {bbr, s.mirror}}

	turns, err := takeTurns(o.rounds, len(contenders), func(i int) (t speedTurn, _ error) {
		err := line.with(ctx, o, contenders[i].congestion, func(open openLine) error {
			timed := func(work func(context.Context) error) error {
				unix.Sync() // so that the disk has no work left from the previous turn
				began, before := time.Now(), open.bytes()
				err := open.limited(work)
				t = speedTurn{seconds: time.Since(began).Seconds(), link: float64(open.bytes() - before)}
				return err
			}

			return withTempDir("", func(standby string) error {
				if err := contenders[i].copy(ctx, o, standby, timed); err != nil {
					return err
				}
				return s.compare(ctx, standby)
			})
		})
		fmt.Fprintf(os.Stderr, "%s, %s: %.0f s, %.0f MB on the link\n", line, contenders[i].congestion, t.seconds, t.linkMB())
		return t, err
	})
	if err != nil {
		return nil, err
	}

	backup, err := s.resticBytes(ctx)
	weir, mirror := turns[0], turns[1]
	return []string{
		spread("%.0f", each(weir, speedTurn.getSeconds)),
		spread("%.0f", each(mirror, speedTurn.getSeconds)),
		ratio(mirror, weir, speedTurn.getSeconds),
		spread("%.0f", each(weir, speedTurn.linkMB)),
		spread("%.0f", each(mirror, speedTurn.linkMB)),
		fmt.Sprintf("%.0f", backup/1e6),
	}, err
}

// standbyDisk returns the path that Weir gives to the copy of an image.
func standbyDisk(dir, image string) string { return filepath.Join(dir, serverOf(image)+"-vda.raw") }

func (s site) compare(ctx context.Context, standby string) error {
	for _, image := range s {
		if _, err := harness.Run(ctx, "qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", image, standbyDisk(standby, image)); err != nil {
			return err
		}
	}
	return nil
}

// protect copies the running VMs with weir protect vm --all and default settings.
func (s site) protect(ctx context.Context, o options, standby string, timed timedCopy) error {
	return s.withVMs(ctx, func(libvirt string) error {
		return withTwoSites(ctx, o, []string{"--disk-places", standby}, nil, func(sites *twoSites) error {
			return timed(func(ctx context.Context) error {
				_, err := harness.Run(ctx, o.binary, "protect", "vm", "--all", "--libvirt", libvirt, "--standby", standby,
					"--data", sites.gateway.Data)
				if err != nil {
					return err
				}

				for _, image := range s {
					if err := awaitFirstCopy(ctx, sites.gateway.Client, serverOf(image)); err != nil {
						return err
					}
				}
				return nil
			})
		})
	})
}

// awaitFirstCopy waits until the standby disk of a VM has a recovery point.
func awaitFirstCopy(ctx context.Context, gateway *client.Client, vm string) error {
	for {
		p, err := client.Do(ctx, gateway, calls.GetProtection, calls.OfMachine{Machine: vm})
		switch {
		case err != nil && !errors.Is(err, api.ErrNotFound): // its protection may not have begun
			return err
		case p.State == api.ProtectionFailing:
			return fmt.Errorf("VM %s: %s", vm, p.Reason)
		case p.Point != nil:
			_, err := gateway.Wait(ctx, vm+"-vda", 0, nil)
			return err
		}

		if err := sleep(ctx, 250*ms); err != nil {
			return err
		}
	}
}

const siteDomain = `<domain type='qemu'><name>%s</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type><loader type='rom'>%s</loader></os><devices>
<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/></disk>
<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>`

// withVMs calls use with the URI of a libvirt daemon that runs a VM on each image. The firmware
// only halts the processor, so the guests need no processor time and write nothing.
func (s site) withVMs(ctx context.Context, use func(libvirt string) error) error {
	return withTempDir("/tmp", func(dir string) error { // the paths of sockets must be short
		daemon, stop, err := virttest.Launch(dir)
		if err != nil {
			return err
		}
		defer stop()

		starting, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for _, err := daemon.TryVirsh("list"); err != nil; _, err = daemon.TryVirsh("list") {
			if sleep(starting, 100*ms) != nil {
				return err
			}
		}

		const halt = 0xf4
		firmware := filepath.Join(dir, "firmware")
		if err := os.WriteFile(firmware, bytes.Repeat([]byte{halt}, 128<<10), 0o600); err != nil {
			return err
		}

		for _, image := range s {
			definition := filepath.Join(dir, "domain.xml")
			if err := os.WriteFile(definition, fmt.Appendf(nil, siteDomain, serverOf(image), firmware, image), 0o600); err != nil {
				return err
			}
			if _, err := daemon.TryVirsh("define " + definition + "; start " + serverOf(image)); err != nil {
				return err
			}
		}
		return use(daemon.URI)
	})
}

// mirror copies all images at once, each with QEMU's mirror through a zstd tunnel of its own.
func (s site) mirror(ctx context.Context, o options, standby string, timed timedCopy) (err error) {
	mirrors := map[*qemuMirror]string{} // with the address of each replica
	for _, image := range s {
		info, statErr := os.Stat(image)
		if statErr != nil {
			return statErr
		}

		m := &qemuMirror{source: image, replica: standbyDisk(standby, image)}
		defer func() { err = errors.Join(err, m.stop()) }()
		if err := createSparse(m.replica, info.Size()); err != nil {
			return err
		}
		if mirrors[m], err = m.serveReplicaThroughTunnel(ctx, o.network); err != nil {
			return err
		}
	}

	return timed(func(ctx context.Context) error {
		var copies errgroup.Group
		for m, replica := range mirrors {
			copies.Go(func() error {
				return m.deliver(ctx, func() error {
					_, err := m.serveSource(ctx, o, replica, "full")
					return err
				})
			})
		}
		return copies.Wait()
	})
}

// resticBytes returns the size of a repository with one backup of all images.
func (s site) resticBytes(ctx context.Context) (size float64, _ error) {
	err := withTempDir("", func(dir string) error {
		restic := []string{"env", "RESTIC_PASSWORD=bench", "restic", "--no-cache", "--repo", dir}
		for _, command := range [][]string{{"init"}, append([]string{"backup"}, s...)} {
			if _, err := harness.Run(ctx, slices.Concat(restic, command)...); err != nil {
				return err
			}
		}

		out, err := harness.Run(ctx, "du", "--summarize", "--bytes", dir)
		if err != nil {
			return err
		}
		size, err = strconv.ParseFloat(strings.Fields(out)[0], 64)
		return err
	})
	return size, err
}
