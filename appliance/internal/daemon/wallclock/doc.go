// Package wallclock provides the system's wall clock, which tests can shift.
//
// Use it for every timestamp that is stored, or compared with a timestamp from elsewhere: the times
// of recovery points, tokens, clones and keys, and the validity of certificates. Measure durations
// within a process with time.Now, whose monotonic reading is unaffected by changes of the wall
// clock.
//
// For tests only, the environment variable WEIR_TEST_CLOCK names a file that contains an offset
// such as "-25m" or "4000h". Its use logs a warning. The file is reread continually, so the clock
// of a running process can jump. A shifted time has no monotonic reading, so the gateway's
// measurements that use it (lag and drain rate) jump too. That is a harsher test than a real clock
// change.
package wallclock
