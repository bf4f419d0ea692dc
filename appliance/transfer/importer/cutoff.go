package importer

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// checkNotTruncated rejects a truncated image, whose tables point beyond the end of its file, as
// after an interrupted download or copy. QEMU would silently read zeroes there.
func checkNotTruncated(ctx context.Context, at section, format string, info imageInfo) error {
	file, err := at.forQEMU(format)
	if err != nil || info.Specific.Data.File != "" {
		return err
	}

	short := ""
	err = eachLine(ctx, []string{"map", "--force-share", "--output=json", "--", file}, func(line string) {
		var e struct {
			Start, Length, Depth, Offset int64
			Data                         bool
		}
		if json.Unmarshal([]byte(strings.Trim(line, "[],")), &e) != nil || !e.Data || e.Depth > 0 || !strings.Contains(line, `"offset"`) {
			return
		}
		if path, end := info.endOf(at, e.Start); e.Offset+e.Length > wholeSectors(end) {
			short = path
		}
	})
	if err == nil && short == "" && format == "qcow2" { // map does not notice a truncated table
		err = eachLine(ctx, []string{"check", "--force-share", "--", file}, func(line string) {
			if strings.Contains(line, "exceeding the end of the file") {
				short = at.path
			}
		})
	}

	if short != "" {
		return fmt.Errorf("%w: %s is truncated: the image has content beyond its end; copy or download it again", ErrSource, short)
	}
	return err
}

// endOf returns the file that holds offset off of the disk, and the offset at which the image ends
// in that file.
func (i imageInfo) endOf(at section, off int64) (path string, end int64) {
	for _, e := range i.Specific.Data.Extents {
		if off -= e.Size; off >= 0 {
			continue
		}
		if st, err := os.Stat(e.File); err == nil && e.File != at.path {
			if st.Mode().IsRegular() {
				return e.File, st.Size()
			}
			return e.File, 1 << 62 // a device cannot be truncated
		}
		break
	}

	return at.path, at.len
}

// eachLine runs qemu-img and calls f for each line of output. It ignores the exit code, because an
// unreadable image fails later during the copy.
func eachLine(ctx context.Context, args []string, f func(string)) error {
	c := exec.CommandContext(ctx, infoTool, args...)
	out, err := c.StdoutPipe()
	if c.Stderr = c.Stdout; err == nil {
		err = c.Start()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrTool, err)
	}

	for lines := bufio.NewScanner(out); lines.Scan(); {
		f(lines.Text())
	}

	_, _ = io.Copy(io.Discard, out) // the scanner stops at an overlong line
	_ = c.Wait()
	return context.Cause(ctx)
}
