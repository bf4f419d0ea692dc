package replicate

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// backgroundNice is the nice value of packaging threads, which gives them half the share of a
// thread that serves hosts. A much smaller share would stop replication for as long as the hosts
// keep all cores busy.
const backgroundNice = 3

// workers is initialised before a daemon raises GOMAXPROCS, so it reflects the CPU limit of the
// cgroup.
var workers = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// Workers returns the number of threads in a Pool that may package data at the same time.
func Workers() int { return workers }

// inBackground runs f on a dedicated OS thread at backgroundNice and returns its error. The thread
// exits with f, so no other goroutine inherits the low priority.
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

// threadTime returns the CPU time of the calling thread, including other goroutines that it ran
// earlier. It returns 0 if the clock cannot be read.
func threadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
