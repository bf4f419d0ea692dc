// Package point reads recovery points: their content, block hashes, extents and changes. A Reader
// takes no pin and no work lock. Instead, it checks after each read that its point has not been
// forgotten.
package point
