package vmrestore

import (
	"context"
	"slices"
	"sync"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// Session keeps the disks of one domain open from one Sync to the next. That saves the starts of
// QEMU, and it is the only sign that a disk without a stamp is as the last Sync has left it. The
// zero value is ready for use, and so is a Session after Close.
type Session struct {
	mu      sync.Mutex         // held during a Sync
	writers map[string]*writer // by vm.Storage.Source
}

// writer is a disk that is open for writing.
type writer struct {
	*Image
	// As of the end of the last Sync:
	chain vm.Chain
	stamp string // of the chain
	mark  string // ImageState.Stamp; empty once a write has begun
	local string // the localStamp of a device that was compared in full and has stayed open since; otherwise empty
}

// Close closes the disks. It waits for a Sync that is in progress.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for source := range s.writers {
		s.drop(source)
	}
}

// Intact reports whether all disks that the last Sync has left open still are, and have not been
// written since. A restart of libvirt can close them.
func (s *Session) Intact(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.writers {
		stop := context.AfterFunc(ctx, func() { _ = w.nbd.Close() })
		intact := w.intact()
		stop()
		if !intact {
			return false
		}
	}
	return true
}

func (w *writer) intact() bool {
	return w.mark != "" && w.Flush() == nil && w.stamp == stampOf(w.chain)
}

func (s *Session) drop(source string) {
	if w := s.writers[source]; w != nil {
		w.Close()
		delete(s.writers, source)
	}
}

// resumeSession closes the disks that may have changed since the last Sync, and ends the servers
// that a crash has left.
func (j *job) resumeSession(ctx context.Context, l *libvirt.Libvirt) error {
	var keep []*vm.DiskServer
	for source, w := range j.session.writers {
		j.interruptWith(ctx, w.Image)
		if j.Guarded && w.intact() {
			keep = append(keep, w.server)
		} else {
			j.session.drop(source)
		}
	}
	return vm.EndDiskServers(l, j.target.UUID, keep...)
}

// interruptWith makes the requests to an image fail if ctx ends before the job.
func (j *job) interruptWith(ctx context.Context, m *Image) {
	stop := context.AfterFunc(ctx, func() { _ = m.nbd.Close() })
	j.cleanups = append(j.cleanups, func() { stop() })
}

// read returns the present content of a disk. The job closes it.
func (j *job) read(ctx context.Context, d *disk) (_ *Image, err error) {
	switch {
	case d.writer != nil:
		return d.writer.Image, nil
	case d.action == api.RestoreCreate:
		return &Image{}, nil
	case d.reader != nil:
		return d.reader, nil
	case d.direct:
		d.reader, err = openImage(ctx, d.storage, reading)
	default:
		d.reader, err = j.target.openImage(ctx, d.storage, vm.Reading, 0)
	}

	if err == nil {
		j.interruptWith(ctx, d.reader)
		j.cleanups = append(j.cleanups, d.closeReader)
	}

	return d.reader, err
}

func (d *disk) closeReader() {
	if d.reader != nil {
		d.reader.Close()
		d.reader = nil
	}
}

// openWriter sets d.writer. Unless size is 0, it resizes the disk.
func (j *job) openWriter(ctx context.Context, d *disk, size int64) error {
	if d.writer != nil && size == 0 {
		return nil
	}

	d.closeReader()
	j.session.drop(d.storage.Source) // QEMU does not resize a disk that it exports
	image, err := j.target.openImage(ctx, d.storage, vm.Writing, size)
	if err != nil {
		return err
	}

	j.interruptWith(ctx, image)
	if j.session.writers == nil {
		j.session.writers = map[string]*writer{}
	}

	d.writer = &writer{Image: image}
	j.session.writers[d.storage.Source] = d.writer
	return nil
}

// openWriters opens the existing images that change before the guard is set, so that the VM stays
// usable if libvirt refuses one. A failback also keeps each local device open, so that LVM cannot
// merge a snapshot into it.
func (j *job) openWriters(ctx context.Context, changing []*disk) error {
	for _, d := range j.disks {
		keptOpen := j.target.Failback && !d.mayBeShared() && localStamp(d.chain) != ""
		needed := keptOpen || (!j.Guarded && slices.Contains(changing, d))
		if !needed || d.action == api.RestoreCreate {
			continue
		}
		if stampOf(d.chain) != d.stamp {
			return j.changedError()
		}
		if err := j.openWriter(ctx, d, 0); err != nil {
			return err
		}
		if d.storage.Format != "raw" { // QEMU may have updated the header, and its lock keeps other writers away
			d.stamp = stampOf(d.chain)
		}
	}

	return nil
}

// unlockUnguarded closes the disks after a failure that leaves the VM free to start.
func (j *job) unlockUnguarded() {
	if !j.Guarded {
		for source := range j.session.writers {
			j.session.drop(source)
		}
	}
}

// close closes all images except for those of the session.
func (j *job) close() {
	for _, cleanup := range j.cleanups {
		cleanup()
	}
	j.cleanups = nil
}
