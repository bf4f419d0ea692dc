package demo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
)

const readBytes = 256 << 10 // size of one iSCSI read

// checkReplica compares the volume and the standby disk with the written data, and prints the
// speeds of the first part. It also runs the system's own hash comparison of gateway and provider.
func (d *demo) checkReplica(ctx context.Context) error {
	d.say("")
	if image := d.report.Steps[0]; image.WriteSeconds > 0 {
		d.fact("first write", "%.0f MiB/s through NBD", float64(image.HostBytes)/(1<<20)/image.WriteSeconds)
	}
	if d.report.UpdatesPerSecond > 0 {
		d.fact("small updates", "%.0f writes/s, with a flush after each %d", d.report.UpdatesPerSecond, updateWrites)
	}
	d.fact("standby disk's lag", "at most %.2f s after each step", d.report.CatchUpSeconds)

	began := time.Now()
	if err := d.compareVolume(ctx); err != nil {
		return err
	}
	d.report.ReadMiBPerSecond = float64(len(d.truth)) / (1 << 20) / time.Since(began).Seconds()
	d.fact("volume", "equals what was written (%s read through iSCSI)", size(uint64(len(d.truth))))

	if err := d.compareDisk(); err != nil {
		return err
	}
	d.fact("standby disk", "equals what was written, byte by byte")

	verified, err := d.system.API().Worker.Verify(ctx, volume, ignoreProgress)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	if !verified.Equal {
		return fmt.Errorf("%w: the verification returned %+v", api.ErrDiffers, verified)
	}

	d.fact("gateway and provider", "have the same state hash")
	d.report.Equal = true
	return nil
}

func ignoreProgress(api.Progress) {}

// compareVolume reads the volume through iSCSI, and compares it with the written data.
func (d *demo) compareVolume(ctx context.Context) error {
	session, err := initiator.Dial(ctx, d.system.Addresses().ISCSI, iscsi.IQN(volume), initiator.Options{})
	if err != nil {
		return fmt.Errorf("iSCSI: %w", err)
	}

	err = d.compare("volume, read through iSCSI", session.ReadAt)
	_ = session.Logout() // the session is over either way
	return err
}

// compareDisk reads the standby disk from its file, and compares it with the written data.
func (d *demo) compareDisk() error {
	f, err := os.Open(d.disk)
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() != int64(len(d.truth)) {
		return fmt.Errorf("%w: the disk has %d bytes, the volume %d", api.ErrDiffers, info.Size(), len(d.truth))
	}

	return d.compare("disk, read from its file", func(p []byte, off int64) error {
		_, err := f.ReadAt(p, off)
		return err
	})
}

// compare reads everything through read and compares it with what was written.
func (d *demo) compare(what string, read func(p []byte, off int64) error) error {
	p := make([]byte, readBytes)
	for off := 0; off < len(d.truth); off += len(p) {
		p = p[:min(len(p), len(d.truth)-off)]
		if err := read(p, int64(off)); err != nil {
			return fmt.Errorf("%s at %d: %w", what, off, err)
		}

		want := d.truth[off : off+len(p)]
		if !bytes.Equal(p, want) {
			i := 0
			for p[i] == want[i] {
				i++
			}
			return fmt.Errorf("%w: %s, first at byte %d: %#02x, want %#02x", api.ErrDiffers, what, off+i, p[i], want[i])
		}
	}

	return nil
}
