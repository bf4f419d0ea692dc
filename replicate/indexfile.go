package replicate

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target/backoff"
)

// The index is saved when the Shipper stops, and from time to time while it runs, so that a crash
// loses only the newest entries.
const (
	saveDelay   = 10 * time.Second // from a commit until the index may be saved
	savePause   = time.Minute      // minimum time between two saves
	saveRate    = 128 << 10        // bytes per second that saves may write on average
	saveShare   = 64               // a running Shipper saves only if one entry in this many is new
	saveMinimum = 256              // and only for at least this many new entries
	saveWrite   = 256 << 10        // minimum bytes per write
)

// load reads the saved index if the encoder has none. A file that cannot be used only costs bytes
// on the link, until the volumes are scanned. The caller must hold l.encoderLock.
func (l *indexer) load() {
	if !l.encoder.WantsIndex() {
		return
	}

	var volumes []codec.VolumeChange
	for _, v := range l.group.Volumes() {
		volumes = append(volumes, codec.VolumeChange{Volume: v.ID(), Size: v.Size()})
	}

	var current bool
	err := l.group.ReadIndex(func(file io.Reader) (err error) {
		current, err = l.encoder.LoadIndex(file, volumes, l.group.Ledger().Committed)
		return err
	})
	switch {
	case err == nil:
		entries, _ := l.encoder.IndexEntries()
		l.log.Info("the index of earlier content is loaded", "entries", entries, "current", current)
	case !errors.Is(err, fs.ErrNotExist):
		l.log.Info("the saved index of earlier content cannot be used and is rebuilt from the volumes; no data is affected", "err", err)
	}
}

// saveIfChanged saves the index in the background if enough of it is new. It returns the time until
// the next save may begin.
func (l *indexer) saveIfChanged(ctx context.Context) (pause time.Duration) {
	l.encoderLock.Lock()
	all, unsaved := l.encoder.IndexEntries()
	l.encoderLock.Unlock()

	if unsaved < max(all/saveShare, saveMinimum) {
		return 0
	}

	var size int64
	_ = inBackground(func() error {
		size = l.save(func(worked time.Duration) error { return backoff.Sleep(ctx, indexPause*worked) })
		return nil
	})

	return max(savePause, time.Duration(size/saveRate)*time.Second)
}

// save writes the index to the group's directory, logs a failure, and returns the size of the file.
// It holds l.encoderLock for one record at a time. After each write it calls pause with the time
// that it has worked.
func (l *indexer) save(pause func(worked time.Duration) error) (size int64) {
	l.encoderLock.Lock()
	w := l.encoder.SaveIndex(l.group.Ledger().Committed)
	if w != nil {
		size = w.Size()
	}
	l.encoderLock.Unlock()

	if w == nil {
		return 0
	}

	err := l.group.WriteIndex(size, func(file io.Writer) error { return l.write(file, w, pause) })
	switch {
	case err == nil:
		l.encoderLock.Lock()
		w.Saved()
		l.encoderLock.Unlock()
	case !errors.Is(err, context.Canceled) && !errors.Is(err, codec.ErrIndexReplaced):
		l.log.Warn("the index of earlier content was not saved; no data is affected, but more bytes are sent after a restart", "err", err)
	}

	return size
}

// write writes the records of w to file.
func (l *indexer) write(file io.Writer, w *codec.IndexWriter, pause func(worked time.Duration) error) (err error) {
	var buf []byte
	var worked time.Duration
	for more := true; more; {
		l.encoderLock.Lock()
		began := time.Now()
		buf, more, err = w.Next(buf)
		l.encoderLock.Unlock()

		if err != nil {
			return err
		}

		if more && len(buf) < saveWrite {
			worked += time.Since(began)
			continue
		}

		if _, err := file.Write(buf); err != nil {
			return err
		}
		if err := pause(worked + time.Since(began)); err != nil {
			return err
		}

		buf, worked = buf[:0], 0
	}

	return nil
}
