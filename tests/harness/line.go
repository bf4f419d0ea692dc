package harness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The addresses of the two ends of a Line.
const (
	NearAddress = "10.78.0.1"
	FarAddress  = "10.78.0.2"
)

// LineShape describes a Line. Each value applies to both directions.
type LineShape struct {
	Mbit      float64       // the rate, in Mbit/s of IP packets
	RoundTrip time.Duration // of the empty line
	Queue     time.Duration // a packet that would wait longer is dropped
	Loss      float64       // the fraction of packets that are lost at random; 1 is an outage
	MTU       int           // larger packets are dropped without an ICMP message; 0: none is

	Outage, Period time.Duration // nothing passes for Outage in each Period; 0: there are no such outages
}

// BadLine has delay, loss and short outages. It is fast enough for tests that write much.
var BadLine = LineShape{
	Mbit: 100, RoundTrip: 60 * time.Millisecond, Queue: 100 * time.Millisecond, Loss: 0.01,
	Outage: 2 * time.Second, Period: 17 * time.Second,
}

// Line is a wide-area line between two network namespaces. This process carries the packets between
// two TUN devices, so the kernel needs no netem.
type Line struct {
	Out, Back LineCounts // from the near end, and to it

	shape   atomic.Pointer[LineShape]
	devices []*os.File
	running sync.WaitGroup
}

// LineCounts counts the packets that a Line has accepted in one direction.
type LineCounts struct {
	Bytes    atomic.Int64 // of IP packets
	Connects atomic.Int64 // attempts to open a TCP connection
}

// packet is an IP packet on its way.
type packet struct {
	data []byte
	due  time.Time
}

// NewLine connects the hub, in which this process must run, with the named machine. seed selects the
// lost packets. Both ends use cubic, as Debian does, because a computer whose default is BBR would
// hide the cost of loss. The caller must close the Line.
func (n *Network) NewLine(ctx context.Context, far string, shape LineShape, seed uint64) (*Line, error) {
	l := new(Line)
	l.Set(shape)
	for _, name := range []string{"near", "far"} {
		device, err := openTUN(name)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.devices = append(l.devices, device)
	}

	setUp := func(device, own, peer string) string {
		return strings.NewReplacer("DEVICE", device, "OWN", own, "PEER", peer).Replace(`
			ip address add OWN/32 dev DEVICE
			ip link set DEVICE txqueuelen 20000 up
			ip route add PEER dev DEVICE congctl cubic
			echo 4096 131072 16777216 | tee /proc/sys/net/ipv4/tcp_rmem /proc/sys/net/ipv4/tcp_wmem`) // as the package does
	}
	for _, step := range [][]string{
		{"ip", "link", "set", "far", "netns", n.namespace(far)},
		{"ip", "netns", "exec", n.Hub(), "sh", "-ec", setUp("near", NearAddress, FarAddress)},
		n.On(far, "sh", "-ec", setUp("far", FarAddress, NearAddress)),
	} {
		if _, err := Run(ctx, step...); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}

	l.start(seed)
	return l, nil
}

// NewLineBetween connects the network namespaces of two processes. Each gets the named device, which
// the caller must configure. The caller must close the Line.
func NewLineBetween(nearPID, farPID, device string, shape LineShape, seed uint64) (*Line, error) {
	l := new(Line)
	l.Set(shape)
	for _, pid := range []string{nearPID, farPID} {
		end, err := openTUNAt("/proc/"+pid+"/ns/net", device)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.devices = append(l.devices, end)
	}

	l.start(seed)
	return l, nil
}

func (l *Line) start(seed uint64) {
	l.carry(l.devices[0], l.devices[1], &l.Out, rand.NewPCG(seed, 0))
	l.carry(l.devices[1], l.devices[0], &l.Back, rand.NewPCG(seed, 1))
}

// Set changes the line for the packets that enter it from now on.
func (l *Line) Set(shape LineShape) { l.shape.Store(&shape) }

// Close removes the line's devices.
func (l *Line) Close() error {
	var errs []error
	for _, device := range l.devices {
		errs = append(errs, device.Close())
	}
	l.running.Wait()
	return errors.Join(errs...)
}

// openTUNAt creates a device in the network namespace with the given path.
func openTUNAt(path, name string) (*os.File, error) {
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()

	other, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer other.Close()

	// The thread must live on, because its end would kill the processes that it has started.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setns(int(other.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("enter %s: %w", path, err)
	}

	device, err := openTUN(name)
	if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(fmt.Sprintf("leave %s: %v", path, err)) // any goroutine could run there
	}
	return device, err
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)

	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(fmt.Errorf("create the device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// carry starts to move packets in one direction, until from is closed.
func (l *Line) carry(from, to *os.File, counts *LineCounts, source rand.Source) {
	inFlight := make(chan packet, 1<<16)
	l.running.Go(func() {
		for p := range inFlight {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // a closed device loses the packet
		}
	})

	l.running.Go(func() {
		defer close(inFlight)
		random, buffer := rand.New(source), make([]byte, 1<<16)
		var busyUntil time.Time
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}

			shape, now := l.shape.Load(), time.Now()
			wait := max(0, busyUntil.Sub(now))
			tooLarge := shape.MTU > 0 && n > shape.MTU
			out := shape.Period > 0 && now.Sub(now.Truncate(shape.Period)) < shape.Outage
			if tooLarge || out || wait > shape.Queue || random.Float64() < shape.Loss {
				continue
			}

			counts.Bytes.Add(int64(n))
			if isSYN(buffer[:n]) {
				counts.Connects.Add(1)
			}
			busyUntil = now.Add(wait + time.Duration(float64(n)*8e3/shape.Mbit))
			inFlight <- packet{append([]byte(nil), buffer[:n]...), busyUntil.Add(shape.RoundTrip / 2)}
		}
	})
}

// isSYN reports whether an IP packet is the first of a TCP connection over IPv4 (RFC 791, and RFC
// 9293, section 3.1).
func isSYN(ip []byte) bool {
	const syn, ack = 0x02, 0x10
	if len(ip) < 20 || ip[0]>>4 != 4 || ip[9] != unix.IPPROTO_TCP {
		return false
	}
	flags := int(ip[0]&0x0f)*4 + 13
	return flags < len(ip) && ip[flags]&(syn|ack) == syn
}
