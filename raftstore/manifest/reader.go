package manifest

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys"
)

// ErrNone means that the bucket has no complete manifest of a group.
var ErrNone = errors.New("the bucket has no list of recovery points for the group")

// Groups returns the groups that have a manifest in the bucket, complete or not.
func Groups(ctx context.Context, b Bucket) ([]ident.GroupID, error) {
	all, err := versions(ctx, b, "")
	var out []ident.GroupID
	for _, v := range all {
		out = append(out, v.group)
	}
	slices.SortFunc(out, func(a, b ident.GroupID) int { return slices.Compare(a.UUID[:], b.UUID[:]) })
	return slices.Compact(out), err
}

// versions lists the manifests whose names begin with prefix, the newest first.
func versions(ctx context.Context, b Bucket, prefix string) ([]version, error) {
	names, err := b.Manifests(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list the manifests of groups: %w", err)
	}

	var all []version
	for _, name := range names {
		if v, ok := parseName(name); ok {
			all = append(all, v)
		}
	}

	slices.SortFunc(all, func(a, b version) int { return cmp.Or(cmp.Compare(b.age, a.age), cmp.Compare(a.name, b.name)) })
	return slices.Compact(all), nil
}

// Ref identifies a manifest in the bucket, which may be incomplete.
type Ref struct {
	Name string
	By   ident.UUID // ID of the data directory of the node that wrote it; zero if unknown
}

// All returns the manifests of a group, newest first. Older ones are removed when a newer one is
// complete.
func All(ctx context.Context, b Bucket, g ident.GroupID) ([]Ref, error) {
	all, err := versions(ctx, b, g.String()+"/")
	out := make([]Ref, len(all))
	for i, v := range all {
		out[i] = Ref{v.name, v.by}
	}
	return out, err
}

// Reader reads a manifest that a Writer wrote. It is not safe for concurrent use.
type Reader struct {
	About []byte
	*bufio.Reader
	z *zstd.Decoder
}

// Open opens the newest complete manifest of a group, after reading and verifying all of it. ring
// decrypts encrypted parts and may be nil. If no manifest is usable, Open returns ErrNone joined
// with the error of each manifest, which may come from package keys or from the bucket.
func Open(ctx context.Context, b Bucket, g ident.GroupID, ring *keys.Ring) (*Reader, error) {
	all, err := versions(ctx, b, g.String()+"/")
	if err != nil {
		return nil, err
	}

	failed := fmt.Errorf("%w: %s", ErrNone, g)
	for _, v := range all {
		r, err := Ref{Name: v.name}.Open(ctx, b, ring)
		if err == nil {
			return r, nil
		}
		failed = errors.Join(failed, err)
	}

	return nil, failed
}

// Open opens one manifest, after reading and verifying all of it.
func (m Ref) Open(ctx context.Context, b Bucket, ring *keys.Ring) (*Reader, error) {
	return open(func(kind string) io.Reader { return &parts{ctx: ctx, bucket: b, prefix: m.Name + kind, ring: ring} })
}

func open(parts func(kind string) io.Reader) (*Reader, error) {
	r := &Reader{}
	z, err := zstd.NewReader(parts(aboutStream), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}

	r.About, err = io.ReadAll(z)
	z.Close()
	if err == nil {
		_, err = io.Copy(io.Discard, parts(pointsStream))
	}
	if err == nil {
		r.z, err = zstd.NewReader(parts(pointsStream), zstd.WithDecoderConcurrency(1))
	}
	if err != nil {
		return nil, err
	}

	r.Reader = bufio.NewReader(r.z)
	return r, nil
}

// Close releases the Reader.
func (r *Reader) Close() { r.z.Close() }

// parts reads a sequence of parts as one stream.
type parts struct {
	ctx    context.Context
	bucket Bucket
	prefix string
	ring   *keys.Ring
	next   int
	piece  []byte
	last   bool
}

func (p *parts) Read(b []byte) (int, error) {
	for len(p.piece) == 0 {
		if p.last {
			return 0, io.EOF
		}

		name := p.prefix + strconv.Itoa(p.next)
		content, err := p.bucket.Manifest(p.ctx, name)
		if err == nil {
			p.piece, p.last, err = decodePart(name, content, p.ring)
		}
		if err != nil {
			return 0, err
		}

		p.next++
	}

	n := copy(b, p.piece)
	p.piece = p.piece[n:]
	return n, nil
}
