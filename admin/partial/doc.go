// Package partial lets a request that covers many groups, volumes or disks continue after one of
// them has failed. The request returns the results of the others together with an error from Join.
package partial
