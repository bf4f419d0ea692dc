package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/replicate/rpc"
)

// ExportPoint implements admin.Exporter.
func (s *Reader) ExportPoint(ctx context.Context, group, point string, in api.Export, report func(api.Progress)) (out api.Exported, err error) {
	if err := s.checkExport(&in); err != nil {
		return out, err
	}
	if _, err := s.cluster.Up(); err != nil {
		return out, err
	}

	d, info, err := s.volumeAt(ctx, group, point, in.Volume)
	if err != nil {
		return out, err
	}

	release, err := s.pins.Pin(ctx, "export of "+d.Name, d.Point)
	if err != nil {
		return out, err
	}
	defer release()
	defer s.useLocalContent(d, info)()

	v, state, err := exported(d, info)
	if err != nil {
		return out, err
	}

	to, err := openSink(ctx, in)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()

	err = export.Run(ctx, contentSource{pointContent{Device: d}}, v, to, func(n int64) {
		report(api.Progress{What: "exporting " + in.Volume, Done: n, Total: v.Size, Unit: "bytes"})
	})
	if errors.Is(err, export.ErrMismatch) {
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrDiffers, err), "weir verify compares both sides and names what differs")
	}
	if err != nil {
		return out, existsError(err)
	}

	return api.Exported{
		Volume: in.Volume,
		Point:  describe.RPCPoint(d.Point),
		File:   in.File,
		Format: in.Format,
		Size:   v.Size,
		State:  state,
	}, nil
}

// checkExport validates an export request and fills in its defaults.
func (s *Reader) checkExport(in *api.Export) error {
	switch {
	case in.Format == "":
		in.Format, _ = export.FormatOf(in.File) // the result names the format
	case in.Format != "raw" && in.Format != "qcow2":
		return fmt.Errorf("%w: format %q is neither raw nor qcow2", api.ErrInvalid, in.Format)
	}
	if in.Volume == "" || !filepath.IsAbs(in.File) {
		return fmt.Errorf("%w: an export needs a volume, and the absolute path of a file: %q", api.ErrInvalid, in.File)
	}
	in.File = filepath.Clean(in.File)
	return s.proc.CheckOutsideData(config.Disk{Kind: "raw", Place: in.File})
}

// exported returns the size and state hash that the exported volume must have.
func exported(d *pointdev.Device, info *rpc.PointInfo) (v export.Volume, state string, err error) {
	var found *rpc.VolumeState
	for _, x := range info.GetVolumes() {
		if string(x.GetVolume()) == string(d.Volume.UUID[:]) {
			found = x
		}
	}

	state = fmt.Sprintf("%x", found.GetStateHash())
	if v, err = export.ParseVolume(d.Volume.String(), d.Size(), state); err != nil {
		return v, state, err
	}

	v.Scheme, err = rpc.ToScheme(found.GetScheme())
	return v, state, err
}

func openSink(ctx context.Context, in api.Export) (to export.SinkCloser, err error) {
	if in.Format == "qcow2" {
		to, err = export.NewQCOW2(ctx, in.File)
	} else {
		to, err = export.NewFile(in.File)
	}

	switch {
	case errors.Is(err, export.ErrNoTool):
		return nil, api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, err), "install it on the daemon's computer, or export a raw image and convert it elsewhere")
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", api.ErrNotFound, err)
	case err != nil:
		return nil, existsError(err)
	}

	return to, nil
}

// existsError adds advice to the error for a file that already exists.
func existsError(err error) error {
	if errors.Is(err, os.ErrExist) {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "give another name, or remove the file first")
	}
	return err
}

// contentSource reads a point in this process.
type contentSource struct{ from admin.Content }

var _ export.Source = contentSource{}

// rangesStep is the length of the part of a volume whose data ranges are requested at a time.
// Each step takes a round trip, even if it is empty.
const rangesStep = 64 << 30

// Ranges implements export.Source.
func (c contentSource) Ranges(ctx context.Context, off int64) ([]export.Range, int64, error) {
	if err := ctx.Err(); err != nil {
		return nil, 0, err
	}
	n := min(c.from.Size()-off, rangesStep)
	list, err := c.from.DataRanges(off, n)
	out := make([]export.Range, 0, len(list))
	for _, r := range list {
		out = append(out, export.Range{Off: r.Off, Len: r.Len})
	}
	return out, off + n, err
}

// Content implements export.Source.
func (c contentSource) Content(ctx context.Context, off, n int64) (io.ReadCloser, error) {
	return admin.NewContentReader(ctx, c.from, off, n), nil
}
