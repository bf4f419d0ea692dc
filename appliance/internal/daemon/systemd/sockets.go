package systemd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/activation"
)

const (
	firstFD    = 3 // sd_listen_fds(3), SD_LISTEN_FDS_START
	socketsMax = 64
)

// Take returns the listening sockets that the service manager passed to this process, by their
// FileDescriptorName=. Each name must be in known. A second call returns no sockets. After an
// error, all sockets are closed.
func Take(known ...string) (map[string][]net.Listener, error) {
	fds := os.Getenv("LISTEN_FDS")
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) || fds == "" {
		return nil, nil
	}
	if n, err := strconv.Atoi(fds); err != nil || n < 0 || n > socketsMax { // activation.Files would not report this
		return nil, fmt.Errorf("socket activation: LISTEN_FDS is %q, want 0 to %d", fds, socketsMax)
	}

	out := make(map[string][]net.Listener)
	var errs []error
	for i, f := range activation.Files(true) {
		name := f.Name()
		l, err := net.FileListener(f) // duplicates the descriptor
		err = errors.Join(err, f.Close())
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("socket activation: descriptor %d (%q) is not a listening socket: %w", firstFD+i, name, err))
		case !slices.Contains(known, name):
			errs = append(errs, fmt.Errorf("socket activation: a socket is called %q, want one of %s: set FileDescriptorName= in its unit", name, strings.Join(known, ", ")), l.Close())
		default:
			out[name] = append(out[name], l)
		}
	}

	if err := errors.Join(errs...); err != nil {
		for _, list := range out {
			for _, l := range list {
				_ = l.Close()
			}
		}
		return nil, err
	}

	return out, nil
}
