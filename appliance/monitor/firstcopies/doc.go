// Package firstcopies adds up the first copies and first syncs of a gateway. They take turns on one
// link, so only their sum has a steady rate and a meaningful time left.
package firstcopies
