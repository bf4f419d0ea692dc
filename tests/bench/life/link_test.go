package life

import (
	"bytes"
	"net"
	"os"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	nodePort = "8481"

	slowRate  = 100e6 / 8 // bytes per second in each direction
	slowDelay = 20 * time.Millisecond
	slowQueue = 100 * time.Millisecond // A packet that would wait longer is dropped.
	slowMTU   = 9000                   // Large packets keep the processor time of the link low.
)

// connect sets up the network, and returns the address at which the gateway reaches the node.
func (s *site) connect(slow bool) string {
	interfaces, err := net.Interfaces()
	s.must(err)

	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			s.b.Skip("needs an empty network namespace; run it with unshare --net")
		}
	}

	s.run("ip", "link", "set", "lo", "up")
	s.run("nft", "add table ip link; add chain ip link out { type filter hook output priority 0; };"+
		"add rule ip link out tcp dport "+nodePort+" counter; add rule ip link out tcp sport "+nodePort+" counter")

	if !slow {
		return "127.0.0.1:" + nodePort
	}

	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	s.must(err)
	request, err := unix.NewIfreq("wan")
	s.must(err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	s.must(unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	device := os.NewFile(uintptr(fd), "wan")
	s.b.Cleanup(func() { device.Close() })

	s.run("ip", "address", "add", "10.77.0.1/24", "dev", "wan")
	s.run("ip", "link", "set", "wan", "mtu", strconv.Itoa(slowMTU), "up")
	go returnPackets(device)
	return "10.77.0.2:" + nodePort
}

var byteCounter = regexp.MustCompile(`bytes (\d+)`)

// linkBytes returns the bytes of all packets between the sites so far.
func (s *site) linkBytes() (sum float64) {
	for _, match := range byteCounter.FindAllStringSubmatch(s.run("nft", "list", "table", "ip", "link"), -1) {
		n, err := strconv.ParseFloat(match[1], 64)
		s.must(err)
		sum += n
	}
	return sum
}

// returnPackets writes each TCP packet back to the device with its addresses swapped, which keeps
// its checksums valid. TCP thus sees a real delay, also on a kernel without netem.
func returnPackets(device *os.File) {
	up, down := newLine(device), newLine(device)
	defer close(up.queue)
	defer close(down.queue)

	for buf := make([]byte, slowMTU); ; {
		n, err := device.Read(buf)
		if err != nil {
			return
		}

		const plainIPv4 = 0x45
		if buf[0] != plainIPv4 || buf[9] != unix.IPPROTO_TCP {
			continue
		}

		p := bytes.Clone(buf[:n])
		copy(p[12:16], buf[16:20])
		copy(p[16:20], buf[12:16])

		if port := int(p[22])<<8 | int(p[23]); strconv.Itoa(port) == nodePort {
			up.send(p)
		} else {
			down.send(p)
		}
	}
}

// line is one direction of the slow link.
type line struct {
	queue     chan packet
	busyUntil time.Time
}

type packet struct {
	data    []byte
	arrival time.Time
}

func newLine(device *os.File) *line {
	l := &line{queue: make(chan packet, 1<<16)}
	go func() {
		for p := range l.queue {
			time.Sleep(time.Until(p.arrival))
			_, _ = device.Write(p.data) // TCP repeats a lost packet.
		}
	}()
	return l
}

func (l *line) send(data []byte) {
	wait := max(0, time.Until(l.busyUntil))
	if wait <= slowQueue {
		l.busyUntil = time.Now().Add(wait + time.Duration(len(data))*time.Second/slowRate)
		l.queue <- packet{data, l.busyUntil.Add(slowDelay)}
	}
}
