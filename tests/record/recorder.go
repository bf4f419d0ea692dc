package main

import (
	"bytes"
	"sync"

	"github.com/weirstor/weir/appliance/lab/recording"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd"
)

// recorder is a device that keeps a copy of each write. It is also the only export of its NBD
// server.
type recorder struct {
	target.Device

	mu   sync.Mutex
	open recording.Epoch
}

func (r *recorder) add(w recording.Write) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = append(r.open, w)
}

// seal returns the writes since the previous call.
func (r *recorder) seal() (e recording.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, r.open = r.open, nil
	return e
}

func (r *recorder) WriteAt(p []byte, off int64, fua bool) error {
	if leaf.IsZero(p) {
		return r.WriteZeroes(off, int64(len(p)), 0)
	}
	r.add(recording.Write{Off: off, Len: int64(len(p)), Data: bytes.Clone(p)})
	return r.Device.WriteAt(p, off, fua)
}

func (r *recorder) WriteZeroes(off, n int64, _ target.ZeroFlags) error {
	r.add(recording.Write{Off: off, Len: n})
	return r.Device.WriteZeroes(off, n, 0)
}

func (r *recorder) Trim(off, n int64, _ bool) error { return r.WriteZeroes(off, n, 0) }

func (r *recorder) Export(name string) (target.Device, nbd.ExportInfo, error) {
	return r, nbd.ExportInfo{Name: name}, nil
}

func (r *recorder) List() []nbd.ExportInfo { return nil }
