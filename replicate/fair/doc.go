// Package fair divides something scarce among groups by turns and weight: the workers of packaging, its buffers, the link.
//
// It is start-time fair queueing. Each group has a clock that a turn advances by its cost divided by the group's weight; of those who
// wait, the one whose turn starts earliest is next. A group that was idle begins at the present, so it has saved nothing up, and nobody
// waits while a turn is free.
package fair
