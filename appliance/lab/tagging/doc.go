// Package tagging trains and evaluates the trees that tag writes. It packages recorded workloads to
// find the true class and the bytes sent of every write, and replays the writes through the write
// path's own classify.Tagger.
package tagging
