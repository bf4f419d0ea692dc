// Package doctor checks a computer before Weir runs on it, or when Weir is slow or misbehaves. It checks the kernel,
// resource limits, ports, clock, disk, certificates and permissions. Each finding has a description, a severity and a
// suggested action. The checks change nothing, apart from a temporary file that measures sync latency in the data
// directory and a temporary object that tests the bucket.
package doctor
