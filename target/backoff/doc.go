// Package backoff says how long to wait before something that has failed is tried again. The caller keeps the last delay and the
// loop, since each loop has other things to wait for meanwhile.
package backoff
