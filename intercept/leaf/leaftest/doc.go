// Package leaftest provides blocks whose leaves collide, for the tests of code that must not take
// them for equal.
package leaftest
