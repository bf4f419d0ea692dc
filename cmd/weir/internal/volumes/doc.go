// Package volumes implements weir volume and weir session.
package volumes
