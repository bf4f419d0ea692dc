// Package protect implements weir protect.
package protect
