// Package fault names the steps of a commit and of the requests to the bucket at which tests make a
// node fail.
package fault
