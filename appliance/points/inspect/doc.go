// Package inspect explains what a volume contains, what changed between two recovery points, and
// what replicating the changes cost. It does not modify volumes.
package inspect
