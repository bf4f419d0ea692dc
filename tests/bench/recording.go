package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
)

// What an NBD client sends; see "Fixed newstyle negotiation" and "Request message" in the
// protocol's proto.md.
const (
	nbdClientFlagsBytes = 4
	nbdOptionMagic      = "IHAVEOPT"
	nbdOptionBytes      = 16
	nbdRequestMagic     = 0x25609513
	nbdRequestBytes     = 28

	nbdWrite       = 1
	nbdTrim        = 4
	nbdWriteZeroes = 6
)

// replayDepth is the most writes that a replay has in flight.
const replayDepth = 32

// recordedWrite is a request that changes a volume.
type recordedWrite struct {
	off, length int64
	data        []byte // nil for zeroes
}

func (w recordedWrite) overlaps(other recordedWrite) bool {
	return w.off < other.off+other.length && other.off < w.off+w.length
}

var errShortRecording = errors.New("the recording ends within a message")

// parseRecording returns the writes in all that a client has sent on one connection. They refer to
// stream. A trim becomes a write of zeroes, so that all servers end with the same content.
func parseRecording(stream []byte) ([]recordedWrite, error) {
	rest, err := skipNegotiation(stream)
	if err != nil {
		return nil, err
	}

	var writes []recordedWrite
	for be := binary.BigEndian; len(rest) > 0; {
		if len(rest) < nbdRequestBytes {
			return nil, errShortRecording
		}
		if be.Uint32(rest) != nbdRequestMagic {
			return nil, fmt.Errorf("the recording has no NBD request at offset %d", len(stream)-len(rest))
		}

		command := be.Uint16(rest[6:])
		w := recordedWrite{off: int64(be.Uint64(rest[16:])), length: int64(be.Uint32(rest[24:]))}
		rest = rest[nbdRequestBytes:]
		switch command {
		case nbdWrite:
			if int64(len(rest)) < w.length {
				return nil, errShortRecording
			}
			w.data, rest = rest[:w.length], rest[w.length:]
			writes = append(writes, w)
		case nbdTrim, nbdWriteZeroes:
			writes = append(writes, w)
		}
	}

	return writes, nil
}

// skipNegotiation returns the part of stream that follows the client's flags and options.
func skipNegotiation(stream []byte) ([]byte, error) {
	for skip := nbdClientFlagsBytes; skip <= len(stream); {
		stream = stream[skip:]
		if len(stream) < nbdOptionBytes || string(stream[:len(nbdOptionMagic)]) != nbdOptionMagic {
			return stream, nil
		}
		skip = nbdOptionBytes + int(binary.BigEndian.Uint32(stream[12:]))
	}
	return nil, errShortRecording
}

// replayTarget is the part of an NBD client that a replay uses.
type replayTarget interface {
	WriteAt(p []byte, off int64, fua bool) error
	WriteZeroes(off, n int64, fua, keep bool) error
	Flush() error
}

// replay sends the writes in their order, as fast as the server accepts them, and flushes. A write
// waits for the earlier ones that it overlaps, because a server may reorder the requests in flight.
func replay(ctx context.Context, to replayTarget, writes []recordedWrite) error {
	type sentWrite struct {
		recordedWrite
		answered chan struct{}
	}

	var inFlight []sentWrite
	writers, failed := errgroup.WithContext(ctx)
	writers.SetLimit(replayDepth)

	for _, w := range writes {
		inFlight = slices.DeleteFunc(inFlight, func(earlier sentWrite) bool {
			if w.overlaps(earlier.recordedWrite) {
				<-earlier.answered
			}
			select {
			case <-earlier.answered:
				return true
			default:
				return false
			}
		})

		if failed.Err() != nil {
			break
		}

		answered := make(chan struct{})
		inFlight = append(inFlight, sentWrite{w, answered})

		writers.Go(func() error {
			defer close(answered)
			if w.data == nil {
				return to.WriteZeroes(w.off, w.length, false, false)
			}
			return to.WriteAt(w.data, w.off, false)
		})
	}

	if err := errors.Join(writers.Wait(), ctx.Err()); err != nil {
		return err
	}
	return to.Flush()
}
