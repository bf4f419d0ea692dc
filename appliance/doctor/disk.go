package doctor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
)

const (
	syncs             = 50
	syncSlow          = 20 * time.Millisecond // median
	certExpiryWarning = 14 * 24 * time.Hour
	syncBounds        = 5 * time.Second // time limit for all syncs together
)

// fileSystems maps magic numbers (statfs(2)) to known file systems and their drawbacks for the
// write log.
var fileSystems = map[int64]struct{ name, level, why string }{
	unix.EXT4_SUPER_MAGIC:      {"ext4", OK, ""},
	unix.XFS_SUPER_MAGIC:       {"XFS", OK, ""},
	unix.BTRFS_SUPER_MAGIC:     {"Btrfs", Note, "copy on write makes the log slower; turn it off with chattr +C while the data directory is still empty"},
	unix.TMPFS_MAGIC:           {"tmpfs", Error, "it is in memory: everything is lost when the computer restarts"},
	unix.NFS_SUPER_MAGIC:       {"NFS", Warning, "a flush is durable only if the file server makes it so; put the data directory on a local disk"},
	unix.OVERLAYFS_SUPER_MAGIC: {"overlayfs", Warning, "it is deleted with the container: mount a volume for the data directory"},
	unix.FUSE_SUPER_MAGIC:      {"FUSE", Warning, "a flush is only as good as the program behind it"},
}

// existing returns dir or its nearest ancestor that exists.
func existing(dir string) string {
	for {
		if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

func (r *report) disk(ctx context.Context, data string) {
	dir := existing(data)
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		r.add("disk", Error, "", "%s: %v", dir, err)
		return
	}

	f, known := fileSystems[int64(st.Type)]
	if !known {
		f.name, f.level, f.why = fmt.Sprintf("a file system of type %#x", st.Type), Note, "Weir is tested with ext4 and XFS"
	}

	r.add("disk", f.level, f.why, "%s is on %s", dir, f.name)
	if isRotational(dir) {
		r.add("disk", Note, "put the data directory on an SSD if flushes are slow", "%s is on a rotating disk", dir)
	}

	took, err := syncSpeed(ctx, dir)
	switch {
	case err != nil:
		r.add("disk", Error, "weir has to be able to write there", "%s cannot be written: %v", dir, err)
	case took > syncSlow:
		r.add("disk", Warning, "a flush of a host takes at least as long: use a faster disk, or one with a protected write cache",
			"4 KiB and fdatasync take %v in %s (median of %d)", took.Round(10*time.Microsecond), dir, syncs)
	default:
		r.add("disk", OK, "", "4 KiB and fdatasync take %v (median of %d)", took.Round(10*time.Microsecond), syncs)
	}
}

// isRotational reports whether sysfs marks the disk that holds dir as rotational.
func isRotational(dir string) bool {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return false
	}

	at, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return false
	}

	for _, p := range []string{at, filepath.Dir(at)} { // a partition uses the queue of its disk
		if b, err := os.ReadFile(filepath.Join(p, "queue", "rotational")); err == nil {
			return strings.TrimSpace(string(b)) == "1"
		}
	}

	return false
}

// syncSpeed returns the median time of a 4 KiB write plus fdatasync. The file is zeroed first, like
// the write log.
func syncSpeed(ctx context.Context, dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, ".weir-doctor-")
	if err != nil {
		return 0, err
	}
	defer func() {
		_ = f.Close()
		_ = os.Remove(f.Name())
	}()

	page := make([]byte, 4096)
	if _, err := f.Write(make([]byte, syncs*len(page))); err != nil {
		return 0, err
	}
	if err := f.Sync(); err != nil {
		return 0, err
	}

	page[0] = 1

	var took []time.Duration
	for i, began := 0, time.Now(); i < syncs && time.Since(began) < syncBounds && ctx.Err() == nil; i++ {
		one := time.Now()
		if _, err := f.WriteAt(page, int64(i*len(page))); err != nil {
			return 0, err
		}
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return 0, err
		}
		took = append(took, time.Since(one))
	}

	if len(took) == 0 {
		return 0, ctx.Err()
	}

	slices.Sort(took)
	return took[len(took)/2], nil
}

// certificates reports each certificate's validity, and warns of those that expire soon.
func (r *report) certificates(c config.Config) {
	dir := c.Certs
	if dir == "" {
		dir = filepath.Join(c.Data, "certs")
	}

	places := []string{dir, filepath.Join(c.Data, "web"), filepath.Join(c.Data, "nbd-tls")}
	if subs, err := filepath.Glob(filepath.Join(dir, "*", "*.crt")); err == nil {
		places = append(places, subs...)
	}

	found := false
	for _, p := range places {
		list, _ := certs.Show(p) // not every role has all of them
		for _, i := range list {
			found = true
			r.certificate(i, time.Now())
		}
	}

	if !found {
		r.add("certificates", Note, api.Step("weir up creates its own; for a cluster, run", "weir cluster init"), "there is none in %s", dir)
	}
}

func (r *report) certificate(i certs.Info, now time.Time) {
	end := i.NotAfter.Local().Format(time.DateTime + " MST")
	switch left := i.NotAfter.Sub(now); {
	case now.Before(i.NotBefore):
		r.add("certificates", Error, "set the clock, or wait", "%s is not valid before %s", i.File, i.NotBefore.Local().Format(time.DateTime+" MST"))
	case left <= 0:
		r.add("certificates", Error, api.Step("to renew it, run", "weir cert renew DIR --ca DIR"), "%s expired at %s", i.File, end)
	case left < certExpiryWarning:
		r.add("certificates", Warning, api.Step("to renew it, run", "weir cert renew DIR --ca DIR"), "%s expires at %s", i.File, end)
	default:
		r.add("certificates", OK, "", "%s is valid until %s", i.File, end)
	}
}
