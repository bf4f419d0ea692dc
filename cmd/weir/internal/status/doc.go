// Package status implements weir status, both in full and fitted to one terminal screen.
package status
