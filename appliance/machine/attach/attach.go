package attach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/nbd/client"
)

// ErrArgument means that an option or argument is invalid.
var ErrArgument = errors.New("cannot be attached in this way")

// ErrTLS means that the NBD server requires TLS, which the kernel's client does not support.
var ErrTLS = client.ErrTLSRequired

// ErrBusy means that a device is in use on this host.
var ErrBusy = errors.New("the device is in use")

// Options specify the export to attach and how to connect to it.
type Options struct {
	Network, Address string // of the NBD server: "tcp" or "unix"
	Export           string // VOLUME or VOLUME@POINT
	Device           string // /dev/nbdN, or "auto" for one that is free

	Connections int           // 1 to 16; a server without multi-connection support gets one
	Timeout     time.Duration // until a request is retried on another connection; whole seconds
	Reconnect   time.Duration // how long requests wait for a connection before failing; whole seconds
}

// ConnectionsMax bounds Options.Connections.
const ConnectionsMax = 16

// Device describes a volume that is attached as a block device.
type Device struct {
	Path        string `json:"device"`
	Size        int64  `json:"size"`
	ReadOnly    bool   `json:"read_only"`
	Connections int    `json:"connections"`
}

func (o *Options) check() (index int, err error) {
	if o.Connections < 1 || o.Connections > ConnectionsMax {
		return 0, fmt.Errorf("%w: %d connections, want 1 to %d", ErrArgument, o.Connections, ConnectionsMax)
	}
	for _, d := range []time.Duration{o.Timeout, o.Reconnect} {
		if d < 0 || d%time.Second != 0 {
			return 0, fmt.Errorf("%w: %v is not a number of seconds", ErrArgument, d)
		}
	}
	if o.Device == "auto" {
		return -1, nil
	}
	return Index(o.Device)
}

// Index returns N of /dev/nbdN.
func Index(device string) (int, error) {
	digits, ok := strings.CutPrefix(filepath.Clean(device), "/dev/nbd")
	n, err := strconv.ParseUint(digits, 10, 16)
	if !ok || err != nil {
		return 0, fmt.Errorf("%w: device %q is not /dev/nbdN", ErrArgument, device)
	}
	return int(n), nil
}

func path(index int) string { return "/dev/nbd" + strconv.Itoa(index) }

// Attach attaches an export as a block device. The device remains until Detach, even after this process exits.
func Attach(ctx context.Context, opt Options) (Device, error) {
	index, err := opt.check()
	if err != nil {
		return Device{}, err
	}
	k, err := openKernel()
	if err != nil {
		return Device{}, err
	}
	defer k.close()
	sockets, info, err := opt.dial(ctx)
	if err != nil {
		return Device{}, err
	}
	defer closeFiles(sockets)
	d := device{index: index, size: info.Size, blockSize: blockSize(info), serverFlags: info.Flags, timeout: opt.Timeout, deadConn: opt.Reconnect}
	index, err = k.connect(d, sockets)
	if errors.Is(err, unix.EBUSY) {
		err = fmt.Errorf("%w: %s: %w", ErrBusy, opt.Device, err)
	}
	if err != nil {
		return Device{}, fmt.Errorf("make a block device: %w", err)
	}
	return Device{path(index), info.Size, info.Flags&client.FlagReadOnly != 0, len(sockets)}, nil
}

// blockSize returns the device's sector size: the server's minimum block size, clamped to between 512 and 4096 bytes.
func blockSize(info client.Info) int { return int(min(max(info.BlockMin, 512), 4096)) }

// dial opens o.Connections connections, or one if the server does not support several.
func (o *Options) dial(ctx context.Context) (sockets []*os.File, info client.Info, err error) {
	for n := 1; len(sockets) < n; {
		var f *os.File
		if f, info, err = o.dialOne(ctx); err != nil {
			closeFiles(sockets)
			return nil, info, err
		}
		sockets = append(sockets, f)
		if info.Flags&client.FlagMultiConn != 0 {
			n = o.Connections
		}
	}
	return sockets, info, nil
}

func (o *Options) dialOne(ctx context.Context) (*os.File, client.Info, error) {
	conn, info, err := client.Handshake(ctx, o.Network, o.Address, o.Export)
	if err != nil {
		return nil, info, err
	}
	defer conn.Close() // File duplicates the descriptor
	f, ok := conn.(interface{ File() (*os.File, error) })
	if !ok {
		return nil, info, fmt.Errorf("%w: a %T has no descriptor", ErrArgument, conn)
	}
	file, err := f.File()
	return file, info, err
}

func closeFiles(list []*os.File) {
	for _, f := range list {
		_ = f.Close()
	}
}

// Detach flushes a device to stable storage and disconnects it. If the device is mounted or otherwise opened
// exclusively, Detach returns ErrBusy, unless force is set.
func Detach(device string, force bool) error {
	index, err := Index(device)
	if err != nil {
		return err
	}
	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()
	if err := writeBack(path(index), force); err != nil {
		return err
	}
	err = k.disconnect(index)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%w: nothing is attached at %s: %w", os.ErrNotExist, path(index), err)
	}
	return err
}

// writeBack flushes the device's page cache. With force, it ignores errors.
func writeBack(device string, force bool) error {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		err = fmt.Errorf("%w: %s: %w", ErrBusy, device, err)
	}
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if force {
		return nil
	}
	return err
}

// Network splits the address of an NBD server, HOST:PORT or unix:/PATH.
func Network(addr string) (network, address string, err error) {
	if p, ok := strings.CutPrefix(addr, "unix:"); ok {
		return "unix", p, nil
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return "", "", fmt.Errorf("%w: address %q is neither HOST:PORT nor unix:/PATH: %w", ErrArgument, addr, err)
	}
	return "tcp", addr, nil
}
