package virt

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/digitalocean/go-libvirt/socket"
)

// These values are part of libvirt's protocol (libvirt.org/kbase/internals/rpc.html).
const (
	packetHeader        = 28         // the size of the length and the header of a packet
	maxPacket           = 32<<20 + 4 // the largest message, and the length before it
	remoteProgram       = 0x20008086
	openProcedure       = 1
	screenshotProcedure = 211 // the only call with a stream that Weir makes
)

// streamFilter puts the packets of a screenshot into the order that the client expects: the reply,
// the data, and one end of the stream. The daemon sometimes sends data before the reply, or reports
// the end twice. The client then loses data, or deadlocks: it holds a lock while it passes a
// surplus packet to a call that needs the lock to return. Closing the connection does not end that
// deadlock.
//
// After the reply that opens the connection, the filter reads nothing until the client has recorded
// its success. If the client saw the end of the connection before that, it would report the connection
// as open forever.
type streamFilter struct {
	net.Conn
	unread  []byte             // packets that are ready for the client
	streams map[uint32]*stream // by the serial number of the call

	opened     bool           // the reply that opens the connection has arrived
	connecting sync.WaitGroup // counts the client's call that waits for that reply
}

type stream struct {
	replied, ended bool
	early          []byte // packets that arrived before the reply
}

func newStreamFilter(conn net.Conn) *streamFilter {
	return &streamFilter{Conn: conn, streams: map[uint32]*stream{}}
}

func (f *streamFilter) Read(b []byte) (int, error) {
	for len(f.unread) == 0 {
		if f.opened {
			f.connecting.Wait()
		}

		packet, err := readPacket(f.Conn)
		if err != nil {
			return 0, err
		}
		f.unread = f.filter(packet)
	}
	n := copy(b, f.unread)
	f.unread = f.unread[n:]
	return n, nil
}

// filter returns the packets that the client gets when packet arrives.
func (f *streamFilter) filter(packet []byte) []byte {
	word := func(i int) uint32 { return binary.BigEndian.Uint32(packet[4*i:]) }
	program, procedure, kind, serial, status := word(1), word(3), word(4), word(5), word(6)
	if program == remoteProgram && procedure == openProcedure && kind == socket.Reply && status == socket.StatusOK {
		f.opened = true
	}
	if program != remoteProgram || procedure != screenshotProcedure {
		return packet
	}

	s := f.streams[serial]
	if s == nil {
		s = &stream{}
		f.streams[serial] = s
	}

	if kind == socket.Reply {
		if status == socket.StatusOK {
			packet = append(packet, s.early...)
		} else {
			s.ended = true
		}
		s.replied, s.early = true, nil
		return packet
	}

	if s.ended {
		return nil
	}

	s.ended = len(packet) == packetHeader || status != socket.StatusContinue
	if !s.replied {
		s.early = append(s.early, packet...)
		return nil
	}

	return packet
}

func readPacket(r io.Reader) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(length[:])
	if size < packetHeader || size > maxPacket {
		return nil, fmt.Errorf("libvirt sent a packet with the invalid length %d", size)
	}
	packet := make([]byte, size)
	_, err := io.ReadFull(r, packet[copy(packet, length[:]):])
	return packet, err
}
