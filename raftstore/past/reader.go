package past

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

// ErrNone says that a bucket tells no whole past of a group.
var ErrNone = errors.New("the bucket tells no past of the group")

// Groups lists the groups whose past a bucket tells, or has begun to tell.
func Groups(ctx context.Context, b Bucket) ([]ident.GroupID, error) {
	all, err := versions(ctx, b, "")
	var out []ident.GroupID
	for _, v := range all {
		out = append(out, v.group)
	}
	slices.SortFunc(out, func(a, b ident.GroupID) int { return slices.Compare(a.UUID[:], b.UUID[:]) })
	return slices.Compact(out), err
}

// versions lists the pasts whose names begin with prefix, the newest first.
func versions(ctx context.Context, b Bucket, prefix string) ([]version, error) {
	names, err := b.Pasts(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list the pasts of groups: %w", err)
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

// Made is a past that the bucket has, whole or not.
type Made struct {
	Name string
	By   ident.UUID // folder of the node that has written it; zero: not known
}

// All lists the pasts of a group, the newest first. Older ones go when a newer one is whole.
func All(ctx context.Context, b Bucket, g ident.GroupID) ([]Made, error) {
	all, err := versions(ctx, b, g.String()+"/")
	out := make([]Made, len(all))
	for i, v := range all {
		out[i] = Made{v.name, v.by}
	}
	return out, err
}

// Reader reads what a Writer was given. Not safe for concurrent use.
type Reader struct {
	About []byte
	*bufio.Reader
	z *zstd.Decoder
}

// Open opens the newest past of a group that is whole: all of it is read and checked first. ring, which may be nil, opens what is
// encrypted. Errors: ErrNone, with what is wrong with those that are there, which may be an error of package keys or of the bucket.
func Open(ctx context.Context, b Bucket, g ident.GroupID, ring *keys.Ring) (*Reader, error) {
	all, err := versions(ctx, b, g.String()+"/")
	if err != nil {
		return nil, err
	}
	failed := fmt.Errorf("%w: %s", ErrNone, g)
	for _, v := range all {
		r, err := open(func(kind string) io.Reader { return &parts{ctx: ctx, bucket: b, prefix: v.name + kind, ring: ring} })
		if err == nil {
			return r, nil
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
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

// Close ends the use of r.
func (r *Reader) Close() { r.z.Close() }

// parts is the stream that parts have together.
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
		content, err := p.bucket.Past(p.ctx, name)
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
