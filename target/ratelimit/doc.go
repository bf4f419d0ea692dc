// Package ratelimit limits the bytes per second of background work, such as scrubs. It adapts
// golang.org/x/time/rate to requests of any size.
package ratelimit
