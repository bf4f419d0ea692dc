package replicate

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// backgroundNice is the nice value of packaging, so that it never takes a core from the requests of hosts:
// beside busy goroutines a 4 KiB echo falls from 27k/s to 2k/s, beside niced threads it keeps its pace.
const backgroundNice = 15

// workers is read before a daemon raises GOMAXPROCS, and so follows the limits of its control group.
var workers = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// Workers is how many threads of a Pool package at a time.
func Workers() int { return workers }

// inBackground runs f on an operating-system thread of its own at backgroundNice and returns what f returns. The
// thread ends with f, so its priority is never lent to another goroutine.
func inBackground(f func() error) error {
	done := make(chan error, 1)
	goBackground(func() { done <- f() })
	return <-done
}

// goBackground is inBackground without waiting for f.
func goBackground(f func()) {
	go func() {
		runtime.LockOSThread() // not unlocked: the thread ends with this goroutine
		// A failure only means that packaging keeps the normal priority.
		_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), backgroundNice)
		f()
	}()
}

// threadTime is the processor time of the calling thread, which may have run other goroutines before; 0 when it can not be told.
func threadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
