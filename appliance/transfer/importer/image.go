package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/weirstor/weir/appliance/machine/qemunbd"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/shell"
)

const (
	imageTool      = "qemu-nbd"
	imageStart     = time.Minute // timeout for qemu-nbd to start serving
	imageOutputMax = 4 << 10     // bytes of a tool's output to include in an error
)

// imageSource reads an image through a qemu-nbd child process on a private Unix socket.
type imageSource struct {
	Source
	stop func()
}

// openImage starts qemu-nbd to read an image. If stated is not 0, qemu-nbd must report that size.
func openImage(ctx context.Context, at section, format string, stated int64) (Source, error) {
	if _, err := exec.LookPath(imageTool); err != nil {
		return nil, fmt.Errorf("%w: %s images are read with %s; %s", ErrTool, format, imageTool, installOrConvert)
	}

	s, err := serveImage(ctx, at.options(format))
	if err != nil {
		return nil, fmt.Errorf("%s image %s: %w", format, at.path, err)
	}

	if stated != 0 && wholeSectors(stated) != s.Size() {
		err := fmt.Errorf("%w: %s states a size of %d bytes, but %s reads %d; the image is inconsistent, or has parts that this version of QEMU skips",
			ErrSource, at.path, stated, imageTool, s.Size())
		return nil, errors.Join(err, s.Close())
	}

	return s, nil
}

// forQEMU returns the image's name for QEMU's tools. It uses the "json:" form, so that no character
// of the path has a special meaning.
func (s section) forQEMU(format string) (string, error) {
	b, err := json.Marshal(s.options(format))
	return "json:" + string(b), err
}

// options returns QEMU's block options for the image.
func (s section) options(format string) map[string]any {
	image := map[string]any{"driver": format, "file": s.file()}
	if format == "vpc" { // otherwise QEMU uses the CHS geometry for some creators, which truncates the disk
		image["force_size_calc"] = "current_size"
	}
	if s.shared {
		image["force-share"] = true
	}
	return image
}

// file returns QEMU's block options for the file, device or spool that holds the image.
func (s section) file() map[string]any {
	if s.spool != nil {
		return map[string]any{"driver": "nbd", "server": map[string]any{"type": "unix", "path": s.socket}}
	}
	file := qemunbd.File(s.path, false)
	if !s.whole {
		file = map[string]any{"driver": "raw", "offset": s.off, "size": s.len, "file": file}
	}
	return file
}

// serveImage starts qemu-nbd and connects to it.
func serveImage(ctx context.Context, image map[string]any) (*imageSource, error) {
	serving, cancel := context.WithCancelCause(ctx)
	limit := time.AfterFunc(imageStart, func() { cancel(errors.New(imageTool + " does not answer")) })
	defer limit.Stop()

	var source Source
	stop, err := qemunbd.Start(serving, qemunbd.Options{
		Image: image,
		Connect: func(_ context.Context, place client.Place) (err error) {
			source, err = openPlace(ctx, place, nbdTimeout)
			return err
		},
	})
	switch {
	case err == nil:
		source.(*nbdSource).once = true
		return &imageSource{source, stop}, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case strings.Contains(err.Error(), " lock"):
		return nil, fmt.Errorf("%w: %w", ErrBusy, err)
	}

	return nil, fmt.Errorf("%w: %w", ErrSource, err)
}

// ReadAt reports a disconnect as a damaged image, because qemu-nbd closes the connection when it
// cannot read a part of it.
func (s *imageSource) ReadAt(p []byte, off int64) error {
	err := s.Source.ReadAt(p, off)
	if errors.Is(err, client.ErrDisconnected) && !errors.Is(err, ErrUnresponsive) {
		return fmt.Errorf("%w: the image may be damaged or cut off (check it with qemu-img check): %w", ErrSource, err)
	}
	return err
}

// Close stops qemu-nbd and removes its socket.
func (s *imageSource) Close() error {
	defer s.stop()
	return s.Source.Close()
}

// installOrConvert is the advice for an image that cannot be read without QEMU's tools.
var installOrConvert = shell.Steps(
	shell.Step("install it with", "apt install qemu-utils"),
	shell.Step("or convert the image on another computer", "qemu-img convert -O raw IMAGE FILE"))
