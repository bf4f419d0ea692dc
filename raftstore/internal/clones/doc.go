// Package clones routes the calls about clones to the node that serves the clone. The clones
// themselves are implemented in package clone.
package clones
