package importer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
)

const (
	imageTool = "qemu-nbd"

	imagePoll      = 20 * time.Millisecond // delay between attempts to connect to qemu-nbd
	imageStart     = time.Minute           // timeout for qemu-nbd to start serving
	imageOutputMax = 4 << 10               // bytes of the tool's output to include in an error
)

// imageSource reads an image through a qemu-nbd child process on a private Unix socket.
type imageSource struct {
	Source
	dir   string
	kill  context.CancelFunc
	ended chan error
}

// openImage starts qemu-nbd to read an image. The program exits with its last connection, so it does not outlive this process. If stated
// is not 0, qemu-nbd must report that size.
func openImage(ctx context.Context, at section, format string, stated int64) (Source, error) {
	file, err := at.forQEMU(format)
	if err != nil {
		return nil, err
	}
	tool, err := exec.LookPath(imageTool)
	if err != nil {
		return nil, fmt.Errorf("%w: %s images are read with %s: apt install qemu-utils, or convert the image: qemu-img convert -O raw", ErrTool, format, imageTool)
	}
	dir, err := os.MkdirTemp("", "weir-import-")
	if err != nil {
		return nil, err
	}
	run, kill := context.WithCancel(ctx)
	socket := filepath.Join(dir, "nbd")
	c := exec.CommandContext(run, tool, "--read-only", "--shared=8", "--socket="+socket, "--", file)
	var said bytes.Buffer
	c.Stdout, c.Stderr = &said, &said
	s := &imageSource{dir: dir, kill: kill, ended: make(chan error, 1)}
	if err := c.Start(); err != nil {
		kill()
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrTool, err), os.RemoveAll(dir))
	}
	go func() { s.ended <- c.Wait() }()
	if s.Source, err = s.connect(ctx, client.Place{Network: "unix", Address: socket}, &said); err != nil {
		kill()
		return nil, errors.Join(fmt.Errorf("%s image %s: %w", format, at.path, err), os.RemoveAll(dir))
	}
	if stated != 0 && wholeSectors(stated) != s.Size() {
		err := fmt.Errorf("%w: %s states a size of %d bytes, but %s reads %d; the image is inconsistent, or has parts that this version of QEMU skips",
			ErrSource, at.path, stated, imageTool, s.Size())
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// forQEMU returns the image's name for QEMU's tools. It uses the "json:" form, so that no character of the path has a
// special meaning.
func (s section) forQEMU(format string) (string, error) {
	image := map[string]any{"driver": format, "file": s.file()}
	if format == "vpc" { // otherwise QEMU uses the CHS geometry for some creators, which truncates the disk
		image["force_size_calc"] = "current_size"
	}
	b, err := json.Marshal(image)
	return "json:" + string(b), err
}

// file returns QEMU's block options for the file, device or spool that holds the image.
func (s section) file() map[string]any {
	if s.spool != nil {
		return map[string]any{"driver": "nbd", "server": map[string]any{"type": "unix", "path": s.socket}}
	}
	file := map[string]any{"driver": "file", "filename": s.path}
	if st, err := os.Stat(s.path); err == nil && st.Mode().Type() == os.ModeDevice {
		file["driver"] = "host_device"
	}
	if !s.whole {
		file = map[string]any{"driver": "raw", "offset": s.off, "size": s.len, "file": file}
	}
	return file
}

// connect waits until qemu-nbd is serving and connects to it. After an error, the process has exited.
func (s *imageSource) connect(ctx context.Context, place client.Place, said *bytes.Buffer) (Source, error) {
	limit := time.NewTimer(imageStart)
	defer limit.Stop()
	for {
		if _, err := os.Stat(place.Address); err == nil {
			if source, err := openPlace(ctx, place, nbdTimeout); err == nil {
				source.(*nbdSource).once = true
				return source, nil
			}
		}
		select {
		case <-s.ended:
			text := said.Bytes()
			err := ErrSource
			if bytes.Contains(text, []byte(" lock")) {
				err = ErrBusy
			}
			return nil, fmt.Errorf("%w: %s", err, strings.TrimSpace(string(text[max(0, len(text)-imageOutputMax):])))
		case <-ctx.Done():
			s.kill()
			<-s.ended
			return nil, context.Cause(ctx)
		case <-limit.C:
			s.kill()
			<-s.ended
			return nil, fmt.Errorf("%w: %s does not answer", ErrSource, imageTool)
		case <-time.After(imagePoll):
		}
	}
}

// ReadAt reports a disconnect as a damaged image, because qemu-nbd closes the connection when it cannot read a part of
// it.
func (s *imageSource) ReadAt(p []byte, off int64) error {
	err := s.Source.ReadAt(p, off)
	if errors.Is(err, client.ErrDisconnected) && !errors.Is(err, ErrUnresponsive) {
		return fmt.Errorf("%w: the image may be damaged or cut off (check it with qemu-img check): %w", ErrSource, err)
	}
	return err
}

// Close stops qemu-nbd and removes its socket.
func (s *imageSource) Close() error {
	err := s.Source.Close()
	s.kill()
	<-s.ended
	return errors.Join(err, os.RemoveAll(s.dir))
}
