// Package plan answers "what if": recorded work, with the sizes that packaging really made of it, over links of other
// speeds. Simulate is a pure function.
//
// The model: epoch i holds what was written in the i-th interval, is sealed at its end, and is sent when the link is free;
// it is committed when its last byte has arrived. Its lag is the age of its oldest write then. Epochs are not merged, as they
// would be in a gateway that is behind; so for links that are too slow the figures are those of the worst case.
package plan
