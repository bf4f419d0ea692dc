// Package space measures the file systems to which a daemon writes, and forecasts when each will be
// full.
package space
