package export

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
)

// A client of the API never gets the leaf key, so it cannot compute a keyed state hash. The daemon
// hashes the content that it sends instead, and ends each stream with the result. The client adds
// these shares up.

// AppendState implements admin.HashedContent for the volume v.
func (v Volume) AppendState(content io.ReadCloser, off int64) (io.ReadCloser, error) {
	if off%leaf.BlockSize != 0 {
		return nil, fmt.Errorf("%w: offset %d is not a multiple of %d", api.ErrInvalid, off, leaf.BlockSize)
	}
	return &stateAppender{Closer: content, content: content, volume: v, off: off, buf: make([]byte, salvageStep)}, nil
}

// stateAppender is the daemon's end of a stream.
type stateAppender struct {
	io.Closer
	content io.Reader // nil after its end
	volume  Volume
	off     int64 // of the next byte of content
	state   leaf.State
	buf     []byte
	unread  bytes.Reader
}

func (s *stateAppender) Read(p []byte) (int, error) {
	if s.unread.Len() > 0 || s.content == nil {
		return s.unread.Read(p)
	}

	// io.ReadFull would not tell the end of the content from its own io.ErrUnexpectedEOF.
	var n int
	var err error
	for n < len(s.buf) && err == nil {
		var more int
		more, err = s.content.Read(s.buf[n:])
		n += more
	}
	if err != nil && err != io.EOF {
		return 0, err
	}

	next := s.buf[:n]
	s.state = s.state.Plus(s.volume.shareOf(next, s.off))
	s.off += int64(n)
	if err == io.EOF {
		share := s.state.Bytes()
		next = append(next, share[:]...)
		s.content = nil
	}

	s.unread.Reset(next)
	return s.unread.Read(p)
}

// stateReader is the client's end of a stream. Close adds the share to sum if all content was read.
type stateReader struct {
	io.LimitedReader
	stream io.ReadCloser
	sum    *leaf.State
}

func (s *stateReader) Close() (err error) {
	if s.N == 0 {
		var share [16]byte
		_, err = io.ReadFull(s.stream, share[:])
		*s.sum = s.sum.Plus(leaf.StateOf(share))
	}
	return errors.Join(err, s.stream.Close())
}
