package tracker

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

// ErrUnsupported means that this kernel cannot track writes.
var ErrUnsupported = errors.New("this kernel cannot track writes")

// offsets are the positions of the structure members that the programs read.
type offsets struct {
	requestQueue, requestFlags, requestBytes, requestSector, requestSegments, requestBio int16
	queueDisk, diskSequence                                                              int16
	bioNext, bioSector, bioBytes                                                         int16
}

// readOffsets looks the members up by name, because distributions backport features to kernels with
// older version numbers.
func readOffsets(spec *btf.Spec) (offsets, error) {
	var o offsets
	for _, m := range []struct {
		to   *int16
		path string
		size int
	}{
		{&o.requestQueue, "request.q", 8}, {&o.requestFlags, "request.cmd_flags", 4}, {&o.requestBytes, "request.__data_len", 4},
		{&o.requestSector, "request.__sector", 8}, {&o.requestSegments, "request.nr_phys_segments", 2}, {&o.requestBio, "request.bio", 8},
		{&o.queueDisk, "request_queue.disk", 8}, {&o.diskSequence, "gendisk.diskseq", 8},
		{&o.bioNext, "bio.bi_next", 8}, {&o.bioSector, "bio.bi_iter.bi_sector", 8}, {&o.bioBytes, "bio.bi_iter.bi_size", 4},
	} {
		names := strings.Split(m.path, ".")
		candidates, _ := spec.AnyTypesByName(names[0]) // an error leaves none
		found := false
		for _, t := range candidates {
			off, t := member(t, names[1:])
			if size, err := btf.Sizeof(t); err == nil && size == m.size && off <= math.MaxInt16 {
				*m.to, found = int16(off), true
				break
			}
		}

		if !found {
			return offsets{}, fmt.Errorf("%w: it has no %s of %d bytes", ErrUnsupported, m.path, m.size)
		}
	}

	return o, nil
}

// member returns the offset and the type of a nested member, or a nil type. It searches anonymous
// structures and unions too.
func member(t btf.Type, path []string) (uint32, btf.Type) {
	if len(path) == 0 {
		return 0, t
	}

	var members []btf.Member
	switch t := btf.UnderlyingType(t).(type) {
	case *btf.Struct:
		members = t.Members
	case *btf.Union:
		members = t.Members
	}

	for _, m := range members {
		rest := path
		if m.Name == path[0] {
			rest = path[1:]
		} else if m.Name != "" {
			continue
		}
		if off, found := member(m.Type, rest); found != nil {
			return m.Offset.Bytes() + off, found
		}
	}

	return 0, nil
}

func kernelOffsets() (offsets, error) {
	spec, err := btf.LoadKernelSpec()
	if err != nil {
		return offsets{}, fmt.Errorf("%w: it has no type information (BTF): %w", ErrUnsupported, err)
	}
	return readOffsets(spec)
}

// Release returns the release of the running kernel.
func Release() string {
	var u unix.Utsname
	_ = unix.Uname(&u) // it fails only for a bad address
	return unix.ByteSliceToString(u.Release[:])
}

// NestingVerified reports whether a kernel release is known to run tracepoints with preemption off,
// so that one of the three copies of the completion program always runs.
func NestingVerified(release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major < 6 || major == 6 && minor <= 12
}

// sleepTime returns the nanoseconds for which the system has been suspended since it booted.
func sleepTime() (int64, error) {
	// A delay between two readings looks like sleep, so take the smallest of several.
	least := int64(math.MaxInt64)
	for range 3 {
		var awake, total unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &awake); err != nil {
			return 0, err
		}
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &total); err != nil {
			return 0, err
		}
		least = min(least, total.Nano()-awake.Nano())
	}
	return least, nil
}
