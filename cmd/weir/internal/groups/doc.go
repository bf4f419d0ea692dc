// Package groups implements weir group.
package groups
