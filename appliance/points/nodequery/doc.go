// Package nodequery runs the work on the files of recovery points at a provider node, so that only
// the result crosses the line between the sites. Parsing a file system takes many small reads, each
// of which depends on the one before.
//
// A Query is a function with a name. A process that has a node calls the function itself. A gateway
// sends the name and the input to a node, whose Server calls the same function. The answer comes
// back as one compressed stream in numbered parts, which are requested within a readahead.Window.
//
// Every request repeats the whole query, so a stream continues at another node, or after a restart,
// by computing the answer again. The checksum of the stream detects an answer that has come out
// differently.
//
// A node limits the number of queries, in all and for each gateway, and stops queries that take it
// above its memory. A function must therefore return soon after its context has ended. It must parse
// file systems only in its own goroutine, where the Server recovers from a panic.
//
// The node's port checks the caller's right to the points of a request. A function must therefore
// take groups and points only from Request.Points, and never from its input.
package nodequery
