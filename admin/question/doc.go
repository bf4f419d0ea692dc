// Package question decides what Weir asks before a call destroys data, and words the preview. The
// commands and the console's forms both use it, so that they ask in the same cases and show the
// same facts.
//
// A function returns nil if the call would destroy nothing that the user has not named.
package question
