package importer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd"
)

// spooledSource reads an image from a spool. QEMU's tools access the spool over NBD, so that it can
// track their reads.
type spooledSource struct {
	Source
	spool   *spool
	dir     string // contains the socket; accessible only to this user
	server  *nbd.Server
	serving sync.WaitGroup
}

func (o Options) openSpooled(ctx context.Context, path string, format *diskimage.Format, open func() (io.ReadCloser, error)) (_ Source, err error) {
	s := &spooledSource{}
	if s.spool, err = newSpool(ctx, o.Scratch, open); err != nil {
		return nil, unpackError(ctx, path, err)
	}

	s.server = nbd.NewServer(spoolExport{s.spool}, nbd.Options{Logger: slog.New(slog.DiscardHandler)})
	defer func() {
		if err != nil {
			err = errors.Join(err, s.release())
		}
	}()

	if s.dir, err = os.MkdirTemp("", "weir-import-"); err != nil {
		return nil, err
	}

	at := section{path: path, len: s.spool.size, spool: s.spool, socket: filepath.Join(s.dir, "image")}
	l, err := net.Listen("unix", at.socket)
	if err != nil {
		return nil, err
	}

	s.serving.Go(func() { _ = s.server.Serve(l) }) // a failure shows up in the clients
	if s.Source, err = o.openFormat(ctx, at, format); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *spooledSource) Close() error { return errors.Join(s.Source.Close(), s.release()) }

func (s *spooledSource) release() error {
	err := s.server.Close()
	s.serving.Wait()
	return errors.Join(err, s.spool.f.Close(), os.RemoveAll(s.dir))
}

// spoolExport serves a spool as the single, read-only export of an NBD server.
type spoolExport struct{ s *spool }

func (e spoolExport) Export(string) (target.Device, nbd.ExportInfo, error) {
	return e, nbd.ExportInfo{}, nil
}

func (spoolExport) List() []nbd.ExportInfo { return nil }

func (e spoolExport) ReadAt(p []byte, off int64) error { return readAvailable(e.s, p, off) }

func (e spoolExport) Size() int64 { return wholeSectors(e.s.size) }

func (spoolExport) Extents(off, n int64) ([]target.Extent, error) {
	return []target.Extent{{Off: off, Len: n, Kind: target.Data}}, nil
}

func (spoolExport) WriteAt([]byte, int64, bool) error                { return target.ErrReadOnly }
func (spoolExport) WriteZeroes(int64, int64, target.ZeroFlags) error { return target.ErrReadOnly }
func (spoolExport) Trim(int64, int64, bool) error                    { return target.ErrReadOnly }
func (spoolExport) Flush() error                                     { return nil }
func (spoolExport) BlockSize() int                                   { return diskimage.Sector }
func (spoolExport) ReadOnly() bool                                   { return true }

func wholeSectors(n int64) int64 { return (n + diskimage.Sector - 1) &^ (diskimage.Sector - 1) }
