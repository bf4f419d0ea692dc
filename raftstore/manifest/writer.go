package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys"
)

// Bucket stores the parts of manifests as named objects. The errors are those of package bucket.
type Bucket interface {
	PutManifest(ctx context.Context, name string, content []byte) error
	Manifest(ctx context.Context, name string) ([]byte, error)
	DeleteManifest(ctx context.Context, name string) error
	// Manifests lists the names that begin with prefix, in no order.
	Manifests(ctx context.Context, prefix string) ([]string, error)
}

// The name prefixes of the parts of a manifest's two streams.
const (
	pointsStream = "points-"
	aboutStream  = "about-" // stored last
)

// Writer writes a new manifest of a group. The previous manifest remains until Finish. A Writer is
// not safe for concurrent use.
type Writer struct {
	ctx       context.Context
	bucket    Bucket
	group     ident.GroupID
	by        ident.UUID
	encrypter *keys.Encrypter
	points    *stream

	prefix string   // prefix of the parts' names; "" until the first part is stored
	parts  []string // parts whose upload has started
	older  []string // parts of earlier manifests
}

// NewWriter starts a manifest of the group. by is the ID of the writing node's data directory.
// encrypter may be nil. Nothing is uploaded until a part is full or Finish is called.
func NewWriter(ctx context.Context, b Bucket, g ident.GroupID, by ident.UUID, encrypter *keys.Encrypter) (*Writer, error) {
	w := &Writer{ctx: ctx, bucket: b, group: g, by: by, encrypter: encrypter}
	var err error
	w.points, err = w.stream(pointsStream)
	return w, err
}

// Write appends to the stream of data about the points.
func (w *Writer) Write(p []byte) (int, error) { return w.points.z.Write(p) }

// Finish stores the remaining data and about, the description of the group. On success the new
// manifest is durable. Finish then removes earlier manifests, and leaves any part that it cannot
// remove to the next Finish.
func (w *Writer) Finish(about []byte) error {
	err := w.points.finish()
	if err == nil {
		err = w.describe(about)
	}
	if err != nil {
		return fmt.Errorf("manifest of group %s: %w", w.group, errors.Join(err, w.Abandon()))
	}
	_ = w.remove(w.older) // the next Writer lists them again
	return nil
}

func (w *Writer) describe(about []byte) error {
	s, err := w.stream(aboutStream)
	if err != nil {
		return err
	}
	if _, err := s.z.Write(about); err != nil {
		return err
	}
	return s.finish()
}

// Abandon removes the parts that the Writer has stored.
func (w *Writer) Abandon() error { return w.remove(w.parts) }

func (w *Writer) remove(names []string) error {
	var errs []error
	for _, name := range names {
		errs = append(errs, w.bucket.DeleteManifest(w.ctx, name))
	}
	return errors.Join(errs...)
}

// begin chooses a name that is newer than those of all existing manifests of the group. The name is
// unique, because two nodes may be writing at the same time.
func (w *Writer) begin() (err error) {
	if w.older, err = w.bucket.Manifests(w.ctx, w.group.String()+"/"); err != nil {
		return err
	}
	age := uint64(0)
	for _, name := range w.older {
		if v, ok := parseName(name); ok {
			age = max(age, v.age)
		}
	}
	w.prefix = fmt.Sprintf("%s/%016x-%s.%s/", w.group, age+1, ident.NewUUID(), w.by)
	return nil
}

// stream compresses its input and splits the result into parts.
type stream struct {
	w     *Writer
	kind  string
	z     *zstd.Encoder
	piece []byte
	parts int
}

func (w *Writer) stream(kind string) (*stream, error) {
	s := &stream{w: w, kind: kind}
	var err error
	s.z, err = zstd.NewWriter(partWriter{s}, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
	return s, err
}

// partWriter receives the compressed output of a stream and uploads each full part.
type partWriter struct{ s *stream }

var _ io.Writer = partWriter{}

func (p partWriter) Write(b []byte) (int, error) {
	s := p.s
	s.piece = append(s.piece, b...)
	for len(s.piece) > partBytesMax {
		if err := s.put(s.piece[:partBytesMax], false); err != nil {
			return 0, err
		}
		s.piece = append(s.piece[:0], s.piece[partBytesMax:]...)
	}
	return len(b), nil
}

func (s *stream) put(piece []byte, last bool) error {
	w := s.w
	if w.prefix == "" {
		if err := w.begin(); err != nil {
			return err
		}
	}
	name := w.prefix + s.kind + strconv.Itoa(s.parts)
	s.parts++
	w.parts = append(w.parts, name)
	return w.bucket.PutManifest(w.ctx, name, encodePart(name, piece, last, w.encrypter))
}

func (s *stream) finish() error {
	if err := s.z.Close(); err != nil {
		return err
	}
	return s.put(s.piece, true)
}

// version is one manifest of a group.
type version struct {
	group ident.GroupID
	age   uint64     // increases with each manifest that is written
	name  string     // prefix of the parts' names
	by    ident.UUID // ID of the writing node's data directory; zero if an older build wrote it
}

// parseName reads GROUP/AGE-ID.NODE/PART.
func parseName(name string) (v version, ok bool) {
	elem := strings.Split(name, "/")
	if len(elem) != 3 {
		return v, false
	}

	id, err := ident.ParseUUID(elem[0])
	age, made, found := strings.Cut(elem[1], "-")
	if err != nil || !found {
		return v, false
	}

	if _, by, told := strings.Cut(made, "."); told {
		if v.by, err = ident.ParseUUID(by); err != nil {
			return v, false
		}
	}

	v.age, err = strconv.ParseUint(age, 16, 64)
	v.group, v.name = ident.GroupID{UUID: id}, elem[0]+"/"+elem[1]+"/"
	return v, err == nil
}
