// Package buckettest is a bucket in memory for tests, which can fail, be away, lose and damage
// objects.
package buckettest
