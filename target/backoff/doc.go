// Package backoff computes exponential delays between retries. The caller owns the retry loop and
// remembers the last delay, because each loop has other events to wait for at the same time.
package backoff
