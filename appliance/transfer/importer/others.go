package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"
)

const (
	infoTool    = "qemu-img"
	infoTimeout = time.Minute
)

// imageInfo is the output of qemu-img info, which does not open the files that the image refers to.
type imageInfo struct {
	Backing  string `json:"backing-filename"`
	Specific struct {
		Data struct {
			File    string `json:"data-file"`
			Extents []struct {
				File string `json:"filename"`
				Size int64  `json:"virtual-size"`
			} `json:"extents"`
		} `json:"data"`
	} `json:"format-specific"`
}

// externalFiles returns the external files that the image refers to. Extents in the same directory
// as a VMDK descriptor count as part of the image.
func (i imageInfo) externalFiles(at section) []string {
	var out []string
	for _, f := range []string{i.Backing, i.Specific.Data.File} {
		if f != "" {
			out = append(out, f)
		}
	}

	for _, e := range i.Specific.Data.Extents {
		if filepath.Dir(e.File) != filepath.Dir(at.path) && !at.isItself(e.File) {
			out = append(out, e.File)
		}
	}

	return out
}

// files returns the paths of all files that the image names, whether they are external or not.
func (i imageInfo) files(at section) (paths []string) {
	for _, f := range []string{i.Backing, i.Specific.Data.File} {
		if f != "" && !filepath.IsAbs(f) {
			f = filepath.Join(filepath.Dir(at.path), f)
		}
		paths = append(paths, f)
	}

	for _, e := range i.Specific.Data.Extents {
		paths = append(paths, e.File)
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" || path == at.path })
}

// isItself reports whether file is QEMU's name for s itself, when s is a part of an archive or a
// spool.
func (s section) isItself(file string) bool {
	if s.spool != nil {
		return file == "nbd+unix://?socket="+s.socket
	}
	text, ok := strings.CutPrefix(file, "json:")
	var named, own map[string]any
	if !ok || s.whole || json.Unmarshal([]byte(text), &named) != nil {
		return false
	}
	b, err := json.Marshal(s.file())
	return err == nil && json.Unmarshal(b, &own) == nil && reflect.DeepEqual(named, own)
}

// inspect runs qemu-img info to find the files that make up an image.
func inspect(ctx context.Context, at section, format string) (info imageInfo, err error) {
	path := at.path
	file, err := at.forQEMU(format)
	if err != nil {
		return info, err
	}

	tool, err := exec.LookPath(infoTool)
	if err != nil {
		return info, fmt.Errorf("%w: %s is needed to check which files an image refers to; %s", ErrTool, infoTool, installOrConvert)
	}

	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()

	c := exec.CommandContext(ctx, tool, "info", "--force-share", "--output=json", "--", file)
	c.WaitDelay = time.Second
	b, err := c.Output()
	if err != nil {
		return info, fmt.Errorf("%w: %s of %s: %w%s", ErrSource, infoTool, path, err, stderrSuffix(err))
	}
	if err := json.Unmarshal(b, &info); err != nil {
		return info, fmt.Errorf("%w: %s of %s: %w", ErrSource, infoTool, path, err)
	}
	return info, nil
}

// stderrSuffix returns the end of a failed program's standard error, formatted as a suffix for an
// error message.
func stderrSuffix(err error) string {
	if e, ok := err.(*exec.ExitError); ok && len(e.Stderr) > 0 {
		return ": " + string(e.Stderr[max(0, len(e.Stderr)-imageOutputMax):])
	}
	return ""
}
