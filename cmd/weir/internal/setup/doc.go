// Package setup implements weir setup.
package setup
