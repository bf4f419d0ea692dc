package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"path"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// PointReader reads volumes at points.
type PointReader interface {
	// PointContent opens a volume at a recovery point, given by name or end. The point is pinned
	// while it is read and for a minute afterwards.
	PointContent(ctx context.Context, group, point, volume string) (Content, error)
}

// Content is the bytes of one volume at a point.
type Content interface {
	Size() int64
	// ReadAt fills p with the content at off.
	ReadAt(p []byte, off int64) error
	// DataRanges returns ranges of [off, off+n) outside of which everything is zero, in address
	// order.
	DataRanges(off, n int64) ([]api.Range, error)
}

// HashedContent is Content that has a state hash.
type HashedContent interface {
	Content
	// AppendState returns a stream of content, which is the bytes at off, and then of their share in
	// the state hash. It returns api.ErrInvalid unless off is the start of a block.
	AppendState(content io.ReadCloser, off int64) (io.ReadCloser, error)
}

// PointFiles reads the files of points.
type PointFiles interface {
	// PointFiles lists a directory of a volume at a point, given by name or end; at most limit
	// entries.
	PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error)
	// PointFile opens the requested part of a file, and returns its length in bytes. It returns
	// api.ErrUnsupported for a file that cannot be read from the blocks alone, because it is
	// encrypted or damaged. Reads fail once ctx ends. The content is verified when Read returns
	// io.EOF.
	PointFile(ctx context.Context, in calls.ReadPointFileIn) (io.ReadCloser, int64, error)
	// PointArchive writes a file or a directory tree as a tar archive. It calls begin once, with
	// the name of the archive's top entry, when it has found the path. The point is pinned
	// meanwhile.
	PointArchive(ctx context.Context, in calls.ReadPointArchiveIn, begin func(name string) io.Writer) error
	// FindFile searches the stored points and the journal for the versions of a path. It returns
	// api.ErrNotFound if no point has the path. Of the points that it assembles, only those of the
	// found versions remain, and none if ctx ends first.
	FindFile(ctx context.Context, in calls.FindFileIn, report func(api.Progress)) (api.FileSearch, error)
}

// FileContent is the content of a file at a recovery point. It is not safe for concurrent use.
type FileContent interface {
	Size() int64
	ReadAt(p []byte, off int64) error
}

// FileLocator finds files on volumes.
type FileLocator interface {
	// FilePlace returns the extents of a file on a volume, or on VOLUME@POINT.
	FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error)
}

// Differ compares points.
type Differ interface {
	// Diff says what happened to a volume between two of its points, given by name or end; to may
	// be empty for the volume as it is now. At most limit files are listed.
	Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error)
}

func contentRoutes(b Backend, log *slog.Logger) []*route {
	labels := pointLabels{b}
	return []*route{
		jsonRoute(calls.ListPointRanges, func(ctx context.Context, in calls.ListPointRangesIn) (api.PointRanges, error) {
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return api.PointRanges{}, err
			}
			c, err := b.PointReader.PointContent(ctx, in.Group, in.Point, in.Volume)
			if err != nil {
				return api.PointRanges{}, err
			}
			return dataRanges(c, in.Part)
		}),
		bytesRoute(calls.ReadPoint, func(ctx context.Context, in calls.ReadPointIn, w http.ResponseWriter) error {
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return err
			}
			c, err := b.PointReader.PointContent(ctx, in.Group, in.Point, in.Volume)
			if err != nil {
				return err
			}

			off, n, err := in.Within(c.Size())
			if err != nil {
				return err
			}
			if in.WithState {
				return sendWithState(ctx, w, c, api.Range{Off: off, Len: n}, log)
			}
			return sendContent(ctx, w, NewContentReader(ctx, c, off, n), n, "", log)
		}),
		jsonRoute(calls.ListPointFiles, func(ctx context.Context, in calls.ListPointFilesIn) (api.PointFiles, error) {
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return api.PointFiles{}, err
			}
			return b.PointFiles.PointFiles(ctx, in.Group, in.Point, in.Volume, in.Path, in.Limit)
		}),
		bytesRoute(calls.ReadPointFile, func(ctx context.Context, in calls.ReadPointFileIn, w http.ResponseWriter) error {
			if err := storeAgain(ctx, b.Snapshots, in.Group, in.Point, in.Time); err != nil {
				return err
			}
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return err
			}

			content, n, err := b.PointFiles.PointFile(ctx, in)
			if err != nil {
				return err
			}
			return sendContent(ctx, w, content, n, in.Path, log)
		}),
		bytesRoute(calls.ReadPointArchive, func(ctx context.Context, in calls.ReadPointArchiveIn, w http.ResponseWriter) error {
			if err := storeAgain(ctx, b.Snapshots, in.Group, in.Point, in.Time); err != nil {
				return err
			}
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return err
			}
			return sendArchive(ctx, w, b.PointFiles, in, log)
		}),
		progressRoute(calls.FindFile, func(ctx context.Context, in calls.FindFileIn, report func(api.Progress)) (api.FileSearch, error) {
			return b.PointFiles.FindFile(ctx, in, report)
		}),
		jsonRoute(calls.PlaceFile, func(ctx context.Context, in calls.PlaceFileIn) (api.FilePlace, error) {
			if err := labels.resolveReference(ctx, &in.Volume); err != nil {
				return api.FilePlace{}, err
			}
			return b.Places.FilePlace(ctx, in.Volume, in.Path)
		}),
		progressRoute(calls.DiffVolume, func(ctx context.Context, in calls.DiffVolumeIn, report func(api.Progress)) (api.SnapshotDiff, error) {
			if err := labels.resolveForVolume(ctx, in.Volume, &in.From, report); err != nil {
				return api.SnapshotDiff{}, err
			}
			if err := labels.resolveForVolume(ctx, in.Volume, &in.To, report); err != nil {
				return api.SnapshotDiff{}, err
			}
			return b.Differ.Diff(ctx, in.Volume, in.From, in.To, in.Limit, report)
		}),
	}
}

// contentStep is how much of a volume is read at a time.
const contentStep = 1 << 20

// rangesMax limits the number of ranges in one response, and rangesSpan the bytes that they span.
const (
	rangesMax  = 4096
	rangesSpan = 64 << 30
)

// sendContent streams n bytes of a volume or a file, and closes content. A file is sent as an
// attachment, so that a browser never renders its content.
func sendContent(ctx context.Context, w http.ResponseWriter, content io.ReadCloser, n int64, file string, log *slog.Logger) error {
	defer content.Close()

	buf := make([]byte, min(n, contentStep))
	err := readStep(content, buf, n)
	if err != nil { // before the response starts, so that the client learns why
		return err
	}
	if file != "" {
		setAttachment(w, path.Base(file))
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
	w.WriteHeader(http.StatusOK)

	for off := int64(0); off < n && ctx.Err() == nil; {
		p := buf[:min(n-off, contentStep)]
		if off > 0 {
			err = readStep(content, p, n-off)
		}

		if ctx.Err() != nil {
			return nil // the client has disconnected
		}
		if err != nil {
			log.Warn("cannot read the content of a recovery point", "file", file, "offset", off, "err", err)
			panic(http.ErrAbortHandler) // the response has started, so aborting it is the only way to signal the error
		}

		if _, err := w.Write(p); err != nil {
			return nil // the client has disconnected
		}

		off += int64(len(p))
	}

	return nil
}

// sendWithState streams a range of a volume, and then its share in the state hash.
func sendWithState(ctx context.Context, w http.ResponseWriter, c Content, r api.Range, log *slog.Logger) error {
	const stateBytes = 16
	hashed, ok := c.(HashedContent)
	if !ok {
		return fmt.Errorf("%w: the volume has no state hash", api.ErrUnsupported)
	}

	content := NewContentReader(ctx, c, r.Off, r.Len)
	stream, err := hashed.AppendState(content, r.Off)
	if err != nil {
		return errors.Join(err, content.Close())
	}
	return sendContent(ctx, w, stream, r.Len+stateBytes, "", log)
}

// readStep fills p from content, which has left bytes. It reads the last step up to the end of the
// stream, so that a client never gets all bytes of content that fails its verification.
func readStep(content io.Reader, p []byte, left int64) error {
	_, err := io.ReadFull(content, p)
	if err == nil && int64(len(p)) == left {
		_, err = io.Copy(io.Discard, content)
	}
	return err
}

func setAttachment(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// sendArchive streams a tar archive, whose size is not known in advance.
func sendArchive(ctx context.Context, w http.ResponseWriter, files PointFiles, in calls.ReadPointArchiveIn, log *slog.Logger) error {
	begun := false
	err := files.PointArchive(ctx, in, func(name string) io.Writer {
		begun = true
		setAttachment(w, api.EscapePath(name)+".tar")
		w.Header().Set("Content-Type", "application/octet-stream")
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush() // if it fails, so does the next write
		return w
	})
	if err != nil && begun {
		log.Warn("the archive of a point's files is incomplete", "point", in.Point, "path", in.Path, "err", err)
		panic(http.ErrAbortHandler) // the response has started, so aborting it is the only way to signal the error
	}

	return err
}

// dataRanges says which parts of a volume are not zero.
func dataRanges(c Content, part calls.Part) (api.PointRanges, error) {
	off, n, err := part.Within(c.Size())
	if err != nil {
		return api.PointRanges{}, err
	}
	n = min(n, rangesSpan)
	list, err := c.DataRanges(off, n)
	if len(list) > rangesMax {
		return api.PointRanges{Items: list[:rangesMax], Next: list[rangesMax].Off}, err
	}
	return api.PointRanges{Items: list, Next: off + n}, err
}
